// Bundles src into internal/web/dist. That folder is committed, so building the Go programs needs no npm.
// With --test, the script bundles the tests instead.
import {build} from 'esbuild'
import {copyFile, mkdir, readdir, readFile, writeFile} from 'node:fs/promises'

const options = {bundle: true, format: 'esm', target: 'es2022', jsx: 'automatic', jsxImportSource: 'preact', logLevel: 'warning', charset: 'utf8'}

if (process.argv.includes('--test')) {
  const tests = (await readdir('src', {recursive: true})).filter((name) => name.endsWith('.test.ts')).map((name) => 'src/' + name)
  await build({...options, entryPoints: tests, outdir: '.cache/test', outExtension: {'.js': '.mjs'}, platform: 'node'})
} else {
  const dist = process.env.WEB_DIST ?? '../internal/web/dist'
  await mkdir(dist, {recursive: true})
  const minified = {...options, outdir: dist, minify: true, legalComments: 'none', metafile: true, preserveSymlinks: true} // licenses() needs paths in node_modules, even if that is a link
  const results = await Promise.all([
    build({...minified, entryPoints: {app: 'src/main.tsx'}, splitting: true, chunkNames: '[name]', publicPath: '/assets'}), // also writes rare.js, and chunk.js with the shared code
    build({...minified, entryPoints: {editor: 'src/editor/codemirror.ts', style: 'src/style.css'}}),
  ])
  await writeFile(dist + '/licenses.txt', await licenses(results.flatMap(({metafile}) => Object.keys(metafile.inputs))))
  for (const name of ['index.html', 'icon.svg']) await copyFile('src/' + name, dist + '/' + name)
}

// The licences of the packages whose files are in the bundle.
async function licenses(inputs) {
  const packages = new Set(inputs.map((path) => /^node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0]).filter(Boolean))
  const texts = [...packages].sort().map(async (path) => path.slice('node_modules/'.length) + '\n\n' + (await readFile(path + '/LICENSE', 'utf8')))
  return (await Promise.all(texts)).join('\n')
}

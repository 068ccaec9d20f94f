// Reads /openapi.json from stdin, and writes its schemas as types to src/api/generated.ts, which is committed.
import {compile} from 'json-schema-to-typescript'
import {writeFile} from 'node:fs/promises'
import {text} from 'node:stream/consumers'

function simplify(key, value) {
  // The OpenAPI description allows null for every list, because a Go slice can be nil. The page's types leave the null out.
  if (key === 'type' && Array.isArray(value)) return value.find((type) => type !== 'null')
  // A reference with a description of its own would become a second type.
  return value?.$ref ? {$ref: value.$ref} : value
}

const description = (await text(process.stdin)).replaceAll('#/components/schemas/', '#/definitions/')
const definitions = JSON.parse(description, simplify).components.schemas
const types = await compile({type: 'object', definitions}, 'Description', {
  bannerComment: '// Generated from /openapi.json by make web. Do not edit.',
  unreachableDefinitions: true,
  additionalProperties: false, // otherwise, code that uses a removed field would still compile
  ignoreMinAndMaxItems: true,
  style: {semi: false, singleQuote: true, bracketSpacing: false},
})
// The library adds an empty type for the root, and a remark about it to every other type.
const clean = types
  .replace(/export interface Description {[^}]*}\n/, '')
  .replace(/\/\*\*\n \* This interface was referenced by .*\n.*\n \*\/\n/g, '\n')
  .replace(/\/\*\*\n +\* (.*)\n +\*\//g, '/** $1 */')
  .replace(/\n{3,}/g, '\n\n')
await writeFile(process.env.WEB_TYPES ?? 'src/api/generated.ts', clean)

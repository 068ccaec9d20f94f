import type {JSX} from 'preact'
import type {Source} from '../api/types'

/** For each Git host, the URL segment between the repository and the commit in a link to a file. */
const files: [RegExp, string][] = [
  [/^github\.com$/, '/blob/'],
  [/gitlab/, '/-/blob/'],
  [/^bitbucket\.org$/, '/src/'],
  [/^codeberg\.org$|gitea|forgejo/, '/src/commit/'],
]

/**
 * addressOf returns the URL of a source file, or of its repository if the file's URL cannot be derived.
 * It returns only HTTP and HTTPS URLs, because the source is untrusted input.
 */
export function addressOf(source: Source): string | undefined {
  const repository = (source.repository ?? '').replace(/^(?:ssh:\/\/)?git@([^:/]+)[:/]/, 'https://$1/').replace(/\.git$/, '')
  if (!/^https?:\/\//.test(repository) || !URL.canParse(repository)) return undefined
  const {host} = new URL(repository)
  const between = files.find(([hosts]) => hosts.test(host))?.[1]
  if (!between || !source.commit) return repository
  return repository.replace(/\/$/, '') + between + [source.commit, ...(source.path ?? '').split('/')].map(encodeURIComponent).join('/')
}

/** SourceLink says where a playbook comes from. */
export function SourceLink({of}: {of: Source | undefined}): JSX.Element | null {
  if (!of) return null
  const address = addressOf(of)
  const text = [of.path ?? of.repository, of.commit && '@' + of.commit.slice(0, 10)].filter(Boolean).join(' ')
  return address ? (
    <a href={address} title={of.repository} target="_blank" rel="noreferrer">
      {text}
    </a>
  ) : (
    <span title={of.repository}>{text}</span>
  )
}

// These paths are apart from the editor's other code, so that screens can link to it without loading it.

/** The kinds of stored documents that can be edited, spelled as in URLs. */
export type Kind = 'playbook' | 'schedule' | 'freeze'

export const pathOf = (kind: Kind, name: string): string => `/${kind}s/${encodeURIComponent(name)}`

/** The path of the editor for new documents. */
export const newPath = '/playbooks/-/new'

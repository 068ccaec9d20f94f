import {item, placeAfter} from './place'

/** Schema is the subset of JSON Schema that suggestions use. */
export interface Schema {
  type?: string
  description?: string
  enum?: string[]
  required?: string[]
  properties?: Record<string, Schema>
  items?: Schema
  anyOf?: Schema[]
}

export interface Suggestion {
  label: string
  /** What is inserted, if that is not the label. */
  apply?: string
  detail?: string
  info?: string
  /** Suggestions with a higher boost come first. */
  boost?: number
}

/** Knowledge provides schemas and names from the server. A failed request gives an empty result. */
export interface Knowledge {
  schema: (kind: string) => Promise<Schema | undefined>
  /** The names of actions, playbooks or clusters. */
  names: (of: 'action' | 'playbook' | 'cluster') => Promise<Suggestion[]>
}

const kinds = ['Playbook', 'Campaign', 'Schedule', 'Freeze', 'Cluster']

/** suggest returns the completions at an offset of the text, and the partly typed word that they would replace. */
export async function suggest(text: string, offset: number, knows: Knowledge): Promise<{word: string; options: Suggestion[]} | undefined> {
  const marker = /^---(?:[ \t].*)?$/m
  const before = text.slice(0, offset).split(marker).at(-1)!
  const place = placeAfter(before)
  if (!place) return undefined
  const {path, word} = place
  if (place.wants === 'value' && path.join() === 'kind') return {word, options: kinds.map((label) => ({label}))}
  const written = /^kind:\s*["']?(\w+)/m.exec(before + text.slice(offset).split(marker, 1)[0])?.[1]
  const top = await knows.schema(kinds.find((kind) => kind === written) ?? 'Playbook')
  const schemas = path.reduce(below, top ? [top] : []).flatMap(alternatives)
  if (schemas.length === 0) return undefined
  const colon = /^[ \t]*:/.test(text.slice(offset)) ? '' : ': '
  const keys = schemas.flatMap((schema) => keysOf(schema, place.given, colon))
  if (place.wants === 'key' && (keys.length > 0 || path.at(-1) !== item)) return {word, options: keys}
  const key = path.slice(-2).join() === 'clusters,-' ? 'cluster' : path.at(-1)
  if (key === 'action' || key === 'playbook' || key === 'cluster') return {word, options: await knows.names(key)}
  return {word, options: schemas.flatMap((schema) => schema.enum ?? (schema.type === 'boolean' ? ['true', 'false'] : [])).map((label) => ({label}))}
}

function alternatives(schema: Schema): Schema[] {
  return [schema, ...(schema.anyOf ?? []).flatMap(alternatives)]
}

function below(schemas: Schema[], key: string): Schema[] {
  return schemas.flatMap(alternatives).flatMap(({items, properties = {}}) => (key === item ? items : Object.hasOwn(properties, key) && properties[key]) || [])
}

function keysOf({properties = {}, required = []}: Schema, given: string[], colon: string): Suggestion[] {
  return Object.entries(properties)
    .filter(([key]) => !given.includes(key))
    .map(([key, {description}]) => ({
      label: key,
      apply: colon ? key + colon : undefined,
      info: description?.replaceAll('`', ''),
      ...(required.includes(key) && {detail: 'required', boost: 1}),
    }))
}

import type {JSX} from 'preact'
import type {Problem} from '../api/client'
import type {Param} from '../api/types'
import {Message} from '../ui/message'
import {Field} from './field'

/** Refusal is why the server has refused a request. */
export interface Refusal {
  /** The whole request, as a text. */
  of: string
  params: Record<string, string>
  problem: Problem
}

type Values = Record<string, string>

/** own looks up a value, and ignores inherited properties, because a param may be named "constructor". */
const own = (values: Values, name: string): string => (Object.hasOwn(values, name) ? values[name]! : '')

/** givenParams returns the non-empty values. They remain strings, and the server parses each by the type of its param. */
export function givenParams(params: Param[], values: Values): Values {
  return Object.fromEntries(params.map(({name}) => [name, own(values, name)]).filter(([, value]) => value))
}

/** paramArgs formats the values as -p flags for replictl. */
export function paramArgs(values: Values): string[] {
  return Object.entries(values).flatMap(([name, value]) => ['-p', `${name}=${value}`])
}

/** atField rewords a server message for display below its field, without the field's name. */
export function atField(message: string): string {
  const text = message.replace(/^(?:param )?[\w[\]]+: /, '').replace(/^is required\b.*/, 'give a value')
  return text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith('?') ? '' : '.')
}

/**
 * isAbout reports whether a problem belongs to the field of a param. It checks the message instead of the path.
 * Problems with the params of a campaign's child runs have the same paths, but their messages begin with the stage.
 */
const isAbout = (name: string, {message}: {message: string}): boolean => message.startsWith(`param ${name}: `)

interface Props {
  of: Param[]
  values: Values
  set: (name: string, value: string) => void
  /** The last refusal. Each problem is shown at its field until the user changes the value. */
  refusal: Pick<Refusal, 'params'> & {problem: Pick<Problem, 'details'>} | undefined
}

/** ParamFields are the fields for the params of a playbook. */
export function ParamFields({of, values, set, refusal}: Props): JSX.Element {
  return (
    <>
      {of.map((param) => {
        const value = own(values, param.name)
        const problem = refusal && own(refusal.params, param.name) === value ? refusal.problem.details.find((one) => isAbout(param.name, one)) : undefined
        const initial = param.default === undefined ? '' : typeof param.default === 'string' ? param.default : JSON.stringify(param.default)
        const choices = (param.type === 'bool' ? ['true', 'false'] : param.choices)?.map(String)
        const offered = choices && [...new Set([...choices, value])].filter(Boolean) // a link may have another value
        return (
          <Field
            key={param.name}
            label={param.name}
            required={param.required}
            value={value}
            set={(value) => set(param.name, value)}
            placeholder={initial}
            choices={offered && [['', initial && `${initial} (default)`], ...offered.map((one): [string, string] => [one, one])]}
            problem={problem && atField(problem.message)}
            hint={(param.description || (!choices && rulesOf(param))) && [param.description?.replace(/[\w)]$/, '$&.'), !choices && rulesOf(param)].filter(Boolean).join(' ')}
          />
        )
      })}
    </>
  )
}

const types: Record<string, string> = {
  string: 'A text',
  int: 'A whole number',
  float: 'A number',
  duration: 'A duration such as 30s',
  list: 'A list such as [a, b]',
  map: 'A mapping such as {a: 1}',
}

/** rulesOf describes the values that a param accepts. It returns '' if the param accepts any string. */
function rulesOf({type, min, max, pattern}: Param): string {
  const range = min !== undefined && max !== undefined ? `${min} to ${max}` : min !== undefined ? `at least ${min}` : max !== undefined ? `at most ${max}` : ''
  const unit = (type === 'string' ? ' character' : type === 'list' ? ' item' : '').replace(/.$/, (max ?? min) === 1 ? '$&' : '$&s')
  if (type === 'string' && !range && !pattern) return ''
  return `${types[type] ?? type}${range && `, ${range}${unit}`}${pattern ? `${range && ','} that matches ${pattern}` : '.'}` // a full stop would seem part of a pattern
}

/** Refused shows why the server refused a request. It omits the problems that are already shown at a field. */
export function Refused({by, params}: {by: Problem; params: Param[]}): JSX.Element | null {
  const others = by.details.filter((detail) => !params.some(({name}) => isAbout(name, detail)))
  if (by.details.length > 0 && others.length === 0) return null
  const additional = others.filter(({message}) => !by.message.includes(message))
  return (
    <div class="problem" role="alert">
      {others.length === by.details.length && <Message of={by} />}
      {(others.length === by.details.length ? additional : others).map(({line, message}) => (
        <div key={message}>
          {line ? `line ${line}: ` : ''}
          {message}
        </div>
      ))}
    </div>
  )
}

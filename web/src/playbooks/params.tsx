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

/** own is a value by its name, also if that is one such as constructor. */
const own = (values: Values, name: string): string => (Object.hasOwn(values, name) ? values[name]! : '')

/** givenParams are the values that are not empty. They stay texts: the server reads them by their types. */
export function givenParams(params: Param[], values: Values): Values {
  return Object.fromEntries(params.map(({name}) => [name, own(values, name)]).filter(([, value]) => value))
}

/** paramArgs are values as replictl takes them. */
export function paramArgs(values: Values): string[] {
  return Object.entries(values).flatMap(([name, value]) => ['-p', `${name}=${value}`])
}

/** atField is a message of the server without the name of its field. */
export function atField(message: string): string {
  const text = message.replace(/^(?:param )?[\w[\]]+: /, '').replace(/^is required\b.*/, 'give a value')
  return text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith('?') ? '' : '.')
}

/** isAbout reports whether a problem is about the field of a param. Those of a campaign's children have such paths too, but name their stage first. */
const isAbout = (name: string, {message}: {message: string}): boolean => message.startsWith(`param ${name}: `)

interface Props {
  of: Param[]
  values: Values
  set: (name: string, value: string) => void
  /** Each of its problems stays at its field until the value changes. */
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

/** rulesOf says which values a param takes. It is empty if that is any text. */
function rulesOf({type, min, max, pattern}: Param): string {
  const range = min !== undefined && max !== undefined ? `${min} to ${max}` : min !== undefined ? `at least ${min}` : max !== undefined ? `at most ${max}` : ''
  const unit = (type === 'string' ? ' character' : type === 'list' ? ' item' : '').replace(/.$/, (max ?? min) === 1 ? '$&' : '$&s')
  if (type === 'string' && !range && !pattern) return ''
  return `${types[type] ?? type}${range && `, ${range}${unit}`}${pattern ? `${range && ','} that matches ${pattern}` : '.'}` // a full stop would seem part of a pattern
}

/** Refused is what a refusal says that is not shown at the field of a param. */
export function Refused({by, params}: {by: Problem; params: Param[]}): JSX.Element | null {
  const others = by.details.filter((detail) => !params.some(({name}) => isAbout(name, detail)))
  if (by.details.length > 0 && others.length === 0) return null
  const unsaid = others.filter(({message}) => !by.message.includes(message))
  return (
    <div class="problem" role="alert">
      {others.length === by.details.length && <Message of={by} />}
      {(others.length === by.details.length ? unsaid : others).map(({line, message}) => (
        <div key={message}>
          {line ? `line ${line}: ` : ''}
          {message}
        </div>
      ))}
    </div>
  )
}

import type {ComponentChildren, JSX} from 'preact'
import {useState} from 'preact/hooks'
import {Problem, read} from '../api/client'
import type {Cluster, Finding, List, Param} from '../api/types'
import {matches} from '../clusters/selector'
import {utc} from '../data/clock'
import {useLoaded} from '../data/load'
import {capital, count} from '../data/runs'
import {useCheck, type Check} from '../editor/check'
import {NextTimes} from '../editor/findings'
import {keep, kept, useKept} from '../editor/kept'
import {newPath} from '../editor/paths'
import {applyPath, manifest, type Draft} from '../editor/subject'
import {readStartable} from '../playbooks/all'
import {Field} from '../playbooks/field'
import {atField, givenParams, ParamFields} from '../playbooks/params'
import {go} from '../router'
import {Confirm} from '../ui/confirm'
import {Time} from '../ui/time'
import {Collisions, shownZone, useExplained} from './times'

// Forms that create a freeze or a schedule. The browser saves their input until the user applies it.

interface Props {
  /** The names that are in use. The form rejects them, so that it never overwrites a document. */
  taken: string[]
  applied: (name: string) => void
  close: () => void
}

interface FreezeInput {
  clusters?: string
  from?: string
  to?: string
  reason?: string
  name?: string
}

/** FreezeForm freezes clusters. */
export function FreezeForm({taken, applied, close}: Props): JSX.Element {
  const [input = {}, setInput] = useKept<FreezeInput>('form/freeze')
  const known = useClusters()
  const patterns = (input.clusters ?? '').split(/[\s,]+/).filter(Boolean)
  const [from, to] = [momentOf(input.from), momentOf(input.to)]
  const reason = input.reason?.trim()
  const initial = freeName(reason || 'freeze', taken)
  const name = input.name?.trim() || initial
  const text = manifest('Freeze', {name}, {clusters: patterns, ...(from && {from}), ...(to && {to}), ...(reason && {reason})})
  const form = useForm(text, {
    'spec.clusters': patterns.length === 0 && 'Name a cluster, or * for all.',
    'spec.to': !!to && Date.parse(to) <= Date.now() && 'This time has passed.',
    'metadata.name': taken.includes(name) && 'A freeze has this name already.',
  })
  const field = (key: keyof FreezeInput, path: string) => ({value: input[key] ?? '', set: (value: string) => setInput({...input, [key]: value}), problem: form.problemAt(path, input[key])})
  const zone = shownZone()
  return (
    <DocumentForm
      title="Freeze clusters"
      action="Freeze"
      creates={'freeze/' + name}
      form={form}
      fields={['spec.clusters', 'spec.to', 'spec.reason', 'spec.from', 'metadata.name']}
      consequence={
        <>
          {patterns.length > 0 ? `In ${concerned(known, patterns)}` : 'In the clusters that you name'}, no run starts and no batch opens {from && <>from <Time ts={from} /> </>}
          until {to ? <Time ts={to} /> : 'the freeze is deleted'}. Open batches finish.
        </>
      }
      done={() => (setInput(undefined), applied(name))}
      close={close}
    >
      <Field label="Clusters" required autofocus hint="Names or patterns, such as orders, shop-*" offers={[['*', 'all clusters'], ...offersOf(known)]} {...field('clusters', 'spec.clusters')} />
      <Field label="Until" type="datetime-local" hint={`In ${zone}. If empty, the freeze lasts until it is deleted.`} {...field('to', 'spec.to')} />
      <Field label="Reason" hint="Shown to anyone whose run the freeze blocks." {...field('reason', 'spec.reason')} />
      <More isOpen={!!(input.from || input.name)} summary="Begin later, or choose the name">
        <Field label="From" type="datetime-local" hint={`In ${zone}. If empty, the freeze begins at once.`} {...field('from', 'spec.from')} />
        <Field label="Name" placeholder={initial} {...field('name', 'metadata.name')} />
      </More>
    </DocumentForm>
  )
}

interface ScheduleInput {
  playbook?: string
  cluster?: string
  cron?: string
  zone?: string
  name?: string
  params?: Record<string, string>
}

const usualTimes: [string, string][] = [
  ['0 2 * * *', 'every day at 02:00'],
  ['0 * * * *', 'every hour'],
  ['0 22 * * MON-FRI', 'working days at 22:00'],
  ['0 3 * * SUN', 'Sundays at 03:00'],
  ['0 4 1 * *', 'the first of each month at 04:00'],
]

/** ScheduleForm creates a schedule, which starts a playbook at set times. */
export function ScheduleForm({taken, applied, close}: Props): JSX.Element {
  const [input = {}, setInput] = useKept<ScheduleInput>('form/schedule')
  const known = useClusters()
  const playbooks = useLoaded('playbooks', readStartable, 0).value.value ?? []
  const {playbook = '', cron = usualTimes[0]![0], zone = shownZone(), cluster = known.length === 1 ? known[0]!.cluster_id : ''} = input
  const declared: Param[] = playbooks.find((one) => one.name === playbook)?.spec.params ?? []
  const params = givenParams(declared, input.params ?? {})
  const initial = freeName(playbook ? `${playbook} ${cluster}` : 'schedule', taken)
  const name = input.name?.trim() || initial
  const typed = Object.fromEntries(declared.filter((one) => Object.hasOwn(params, one.name)).map((one) => [one.name, typedValue(one, params[one.name]!)]))
  const text = manifest('Schedule', {name}, {playbook, cluster: cluster.trim(), cron: cron.trim(), time_zone: zone.trim(), ...(Object.keys(typed).length > 0 && {params: typed})})
  const form = useForm(text, {
    'spec.playbook': !playbook && 'Choose a playbook.',
    'spec.cluster': !cluster.trim() && 'Name a cluster.',
    'metadata.name': taken.includes(name) && 'A schedule has this name already.',
  })
  const field = (key: keyof ScheduleInput, path: string, value: string) => ({value, set: (value: string) => setInput({...input, [key]: value}), problem: form.problemAt(path, value)})
  const words = useExplained({cron: cron.trim(), time_zone: zone.trim()}, 0)?.words
  const checked = form.check.checked?.documents[0]
  const details = form.problems.filter(({path}) => form.isTried || declared.some(({name}) => path === 'spec.params.' + name && Object.hasOwn(params, name)))
  return (
    <DocumentForm
      title="Schedule a playbook"
      action="Schedule"
      creates={'schedule/' + name}
      form={form}
      fields={['spec.playbook', 'spec.cluster', 'spec.cron', 'spec.time_zone', 'metadata.name', ...declared.map(({name}) => 'spec.params.' + name)]}
      consequence={
        <>
          At each due time, {playbook || 'the playbook'} starts in {cluster.trim() ? concerned(known, [cluster.trim()]) : 'the cluster that you name'}.{' '}
          <NextTimes of={checked?.next_ts} />
          <Collisions of={checked?.collisions} />
        </>
      }
      done={() => (setInput(undefined), applied(name))}
      close={close}
    >
      <Field label="Playbook" required autofocus choices={[['', ''], ...playbooks.map((one): [string, string] => [one.name, one.name])]} {...field('playbook', 'spec.playbook', playbook)} />
      <Field label="Cluster" required hint="A name, or a pattern such as shop-*" offers={offersOf(known)} {...field('cluster', 'spec.cluster', cluster)} />
      <Field
        label="When"
        required
        hint={capital(words ?? `minute, hour, day of the month, month, day of the week, in ${zone}`)}
        offers={usualTimes}
        {...field('cron', 'spec.cron', cron)}
      />
      <ParamFields of={declared} values={params} set={(name, value) => setInput({...input, params: {...input.params, [name]: value}})} refusal={{params, problem: {details}}} />
      <More isOpen={!!(input.zone || input.name)} summary="Choose the time zone or the name">
        <Field label="Time zone" offers={['UTC', ...Intl.supportedValuesOf('timeZone')].map((zone) => [zone, ''])} {...field('zone', 'spec.time_zone', zone)} />
        <Field label="Name" placeholder={initial} {...field('name', 'metadata.name', input.name ?? '')} />
      </More>
    </DocumentForm>
  )
}

/**
 * typedValue converts input to a boolean or a number, if that keeps its spelling in YAML.
 * Other input remains a string, which the server parses by the type of the param.
 */
function typedValue({type}: Param, text: string): unknown {
  if (type === 'bool') return text === 'true'
  return (type === 'int' || type === 'float') && /^-?[\d.]+$/.test(text) && String(Number(text)) === text ? Number(text) : text
}

interface Form {
  text: string
  check: Check
  /** The problems that the server has found. */
  problems: Finding[]
  /** The form itself has found a problem. */
  isRefused: boolean
  isTried: boolean
  setTried: () => void
  /** problemAt returns the error for the field at a path. An empty field shows no error until the form is submitted. */
  problemAt: (path: string, value: string | undefined) => string | undefined
}

const isAt = (path: string, finding: Finding): boolean => finding.path?.replace(/\[\d+\]$/, '') === path

/** useForm checks the text of a form. own has the problems that the form finds itself, by path. */
function useForm(text: string, own: Record<string, string | false>): Form {
  const check = useCheck(text)
  const [isTried, setTried] = useState(false)
  const problems = check.checked?.problems ?? []
  const problemAt = (path: string, value: string | undefined): string | undefined => {
    const found = problems.find((finding) => isAt(path, finding))
    return value || isTried ? own[path] || (found && atField(found.message)) : undefined
  }
  return {text, check, problems, isRefused: Object.values(own).some(Boolean), isTried, setTried: () => setTried(true), problemAt}
}

interface FormProps {
  title: string
  action: string
  /** The new document, as KIND/NAME. */
  creates: string
  form: Form
  /** The paths that have a field. */
  fields: string[]
  consequence: ComponentChildren
  done: () => void
  close: () => void
  children: ComponentChildren
}

function DocumentForm({title, action, creates, form, fields, consequence, done, close, children}: FormProps): JSX.Element {
  const {text, check, problems} = form
  const edit = (): void => {
    const earlier = kept<Draft>('new')?.text
    const all = earlier && !earlier.includes(text) ? `${text}---\n${earlier}` : (earlier ?? text)
    keep('new', {text: all, base: '', ts: Date.now()} satisfies Draft)
    go(newPath)
  }
  return (
    <Confirm
      title={title}
      facts={[]}
      consequence={consequence}
      action={action}
      reason="none"
      line={() => ['apply', '-f', 'FILE']}
      send={async ({write}) => {
        form.setTried()
        if (form.isRefused || (check.isCurrent && problems.length > 0)) throw new Problem(400, '', 'Nothing was stored. Correct what is marked above.')
        await write('POST', applyPath({[creates]: 0}), text)
        done()
      }}
      close={close}
    >
      <div class="fields">
        {children}
        {[...(form.isRefused ? [] : problems.filter((one) => !fields.some((path) => isAt(path, one)))), ...(check.checked?.documents[0]?.warnings ?? [])].map(({message}) => (
          <p key={message} class="warning">
            {message}
          </p>
        ))}
      </div>
      <figure class="made">
        <figcaption>
          The resulting YAML
          <button type="button" class="plain" onClick={edit}>
            Open in the editor
          </button>
        </figcaption>
        <pre>{text}</pre>
      </figure>
    </Confirm>
  )
}

/** More is a collapsible section for rarely used fields. It starts expanded if one of the fields has a value. */
function More({isOpen, summary, children}: {isOpen: boolean; summary: string; children: ComponentChildren}): JSX.Element {
  const [atFirst] = useState(isOpen)
  return (
    <details class="more" open={atFirst}>
      <summary>{summary}</summary>
      {children}
    </details>
  )
}

function useClusters(): Cluster[] {
  return useLoaded('clusters', () => read<List<Cluster>>('/clusters'), 0).value.value?.items ?? []
}

const offersOf = (clusters: Cluster[]): [string, string][] => clusters.map((one) => [one.cluster_id, count(one.nodes, 'node')])

/** concerned says how many clusters and nodes some patterns match now. */
function concerned(known: Cluster[], patterns: string[]): string {
  const found = known.filter((one) => matches(patterns, one.cluster_id))
  return `${count(found.length, 'cluster')} with ${count(found.reduce((sum, one) => sum + one.nodes, 0), 'node')}`
}

/** momentOf converts the value of a time field from the page's time zone to a UTC timestamp. */
function momentOf(typed: string | undefined): string | undefined {
  const at = new Date((typed ?? '') + (utc.value ? 'Z' : ''))
  return typed && !Number.isNaN(at.getTime()) ? at.toISOString().replace('.000', '') : undefined
}

/** freeName turns some words into a document name. It appends a number if the name is taken. */
function freeName(words: string, taken: string[]): string {
  const stem = words.toLowerCase().replace(/[^a-z0-9]+/g, '-').slice(0, 56).replace(/^-|-$/g, '') || 'unnamed'
  let name = stem
  for (let i = 2; taken.includes(name); i++) name = `${stem}-${i}`
  return name
}

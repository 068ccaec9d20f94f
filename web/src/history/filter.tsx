import {computed} from '@preact/signals'
import type {JSX} from 'preact'
import {useEffect, useRef, useState} from 'preact/hooks'
import {read} from '../api/client'
import type {Cluster, List, RunSuggestions} from '../api/types'
import {now, utc} from '../data/clock'
import {useLast, useLoaded} from '../data/load'
import {runStates} from '../data/runs'
import {readPlaybooks} from '../playbooks/all'
import {query, setQuery} from '../router'
import {FilterToggle} from '../ui/filter_toggle'
import {Moment} from '../ui/moment'
import {wordsOf} from '../ui/state'

/** The filters have the same names in the URL and in the API. The flags of replictl use a dash instead of an underscore. */
const names = ['search', 'cluster', 'playbook', 'state', 'requested_by', 'reason', 'since', 'until', 'campaign', 'children'] as const

export type Filter = Record<(typeof names)[number], string>

export const filterInAddress = (): Filter => Object.fromEntries(names.map((name) => [name, query.value.get(name) ?? ''])) as Filter

/** midnight is when today began, in the zone in which the page shows times. */
const midnight = computed(() => {
  const at = new Date(now.value)
  return new Date(utc.value ? at.setUTCHours(0, 0, 0, 0) : at.setHours(0, 0, 0, 0)).toISOString()
})

/** forAPI replaces "today" with a timestamp, because only the browser knows the user's time zone. */
export const forAPI = (filter: Filter): Filter => (filter.since === 'today' ? {...filter, since: midnight.value} : filter)

/** argsOf returns the replictl arguments that list the same runs. */
export function argsOf(filter: Filter): string[] {
  return ['run', 'list', ...names.flatMap((name) => (!filter[name] ? [] : name === 'children' ? ['--children'] : ['--' + name.replace('_', '-'), filter[name]])), ...(filter.cluster ? [] : ['--all-clusters'])]
}

const periods = [
  ['', 'Any time'],
  ['today', 'Today'],
  ['7d', 'Last 7 days'],
] as const

/** RunFilter is the search form for runs. It keeps its values in the URL. */
export function RunFilter({filter}: {filter: Filter}): JSX.Element {
  const clusters = useLoaded('names of clusters', () => read<List<Cluster>>('/clusters'), 0).value.value?.items.map((one) => one.cluster_id) ?? []
  const playbooks = useLoaded('names of playbooks', readPlaybooks, 0).value.value?.map((one) => one.name) ?? []
  const {cluster, playbook} = filter
  const suggested = useLast(useLoaded(`suggestions ${cluster} ${playbook}`, () => read<RunSuggestions>('/run-suggestions', {cluster, playbook}), 0).value.value)
  const [opened, setOpened] = useState(false)
  const isRange = opened || filter.until !== '' || !periods.some(([since]) => since === filter.since)
  const choose = (since: string): void => {
    setOpened(false)
    setQuery({since, until: undefined})
  }
  const openRange = (): void => {
    setOpened(true)
    if (!isRange) setQuery({since: filter.since === '7d' ? new Date(Date.parse(midnight.value) - 7 * 86_400_000).toISOString() : forAPI(filter).since})
  }
  const clear = (): void => {
    setOpened(false)
    setQuery(Object.fromEntries(names.map((name) => [name, undefined])))
  }
  return (
    <form class="run-filter" role="search" aria-label="Runs" onSubmit={(event) => event.preventDefault()}>
      <FilterToggle names={names} />
      <div class="fields">
        <Field name="search" label="find" hint="part of a name" value={filter.search} options={[...playbooks, ...clusters]} />
        <Choice name="cluster" value={cluster} options={clusters} />
        <Choice name="playbook" value={playbook} options={playbooks} />
        <Choice name="state" value={filter.state} options={runStates} words={wordsOf} />
        <Field name="requested_by" label="person" hint="anybody" value={filter.requested_by} options={suggested?.requested_by} />
        <Field name="reason" label="reason" hint="any" value={filter.reason} options={suggested?.reasons} />
      </div>
      <div class="times">
        <div class="periods" role="group" aria-label="When the run was created">
          {periods.map(([since, label]) => (
            <button key={since} type="button" aria-pressed={!isRange && filter.since === since} onClick={() => choose(since)}>
              {label}
            </button>
          ))}
          <button type="button" aria-pressed={isRange} onClick={openRange}>
            From–to
          </button>
        </div>
        {isRange && <Moment name="from" value={filter.since} set={(since) => setQuery({since})} />}
        {isRange && <Moment name="to" value={filter.until} set={(until) => setQuery({until})} />}
        {!filter.campaign && !cluster && (
          <label class="check">
            <input type="checkbox" checked={filter.children === 'true'} onChange={(event) => setQuery({children: event.currentTarget.checked ? 'true' : undefined})} />
            also the runs that campaigns started
          </label>
        )}
        {Object.values(filter).some(Boolean) && (
          <button type="button" class="plain" onClick={clear}>
            Clear the filters
          </button>
        )}
      </div>
    </form>
  )
}

function Choice({name, value, options, words = String}: {name: string; value: string; options: string[]; words?: (option: string) => string}): JSX.Element {
  return (
    <label>
      {name}
      <select value={value} onChange={(event) => setQuery({[name]: event.currentTarget.value})}>
        <option value="">any</option>
        {[...new Set(value ? [...options, value] : options)].map((option) => (
          <option key={option} value={option}>
            {words(option)}
          </option>
        ))}
      </select>
    </label>
  )
}

/** A field takes effect after this many milliseconds without typing. */
const typingPause = 250

/** Field filters by a substring, and suggests complete values. */
function Field({name, label, hint, value, options = []}: {name: string; label: string; hint: string; value: string; options: string[] | undefined}): JSX.Element {
  const [typed, setTyped] = useState<string>() // input that is not in the URL yet
  const timer = useRef(0)
  useEffect(() => () => clearTimeout(timer.current), [])
  const apply = (text: string): void => {
    clearTimeout(timer.current)
    setQuery({[name]: text.trimStart()})
    setTyped(undefined)
  }
  const type = (text: string): void => {
    clearTimeout(timer.current)
    setTyped(text)
    timer.current = window.setTimeout(() => apply(text), typingPause)
  }
  return (
    <label>
      {label}
      <input
        type="search"
        value={typed ?? value}
        placeholder={hint}
        maxLength={200}
        autocomplete="off"
        list={'suggested-' + name}
        data-find={name === 'search' ? '' : undefined}
        onInput={(event) => type(event.currentTarget.value)}
        onChange={(event) => apply(event.currentTarget.value)}
      />
      <datalist id={'suggested-' + name}>
        {[...new Set(options)].map((option) => (
          <option key={option} value={option} />
        ))}
      </datalist>
    </label>
  )
}

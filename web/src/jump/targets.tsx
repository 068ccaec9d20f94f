import type {ComponentChildren} from 'preact'
import {useEffect, useMemo, useState} from 'preact/hooks'
import {pathWith, read} from '../api/client'
import type {Behind, FoundNodes, List, Offer, Playbook, Run} from '../api/types'
import {readClusters, Verdict} from '../clusters/health'
import {pathOf} from '../clusters/links'
import {selectorText} from '../clusters/selector'
import {holdsIn, holdState} from '../clusters/statuses'
import {useAll} from '../data/all'
import {utc} from '../data/clock'
import {useLast, useLoaded} from '../data/load'
import {maySomewhere} from '../data/rights'
import {capital, count, isFinal, needsApproval, openStates, placeOf, titleOf} from '../data/runs'
import {theme, themes} from '../data/theme'
import {newPath} from '../editor/paths'
import {nameOf} from '../fleet/behind'
import {isStartable, useBuiltins} from '../playbooks/all'
import {match, path} from '../router'
import {listedState} from '../run/figures'
import {screens} from '../screens'
import {State} from '../ui/state'
import {Ago} from '../ui/time'
import {begins, best, elsewhere, equal, rankOf, rankOfCommand} from './rank'

/** Target is a search result. It either opens a URL (to), optionally with a command's dialog, or calls a function (act). */
export interface Target {
  id: string
  name: string
  about?: ComponentChildren
  to?: string
  command?: string
  act?: () => void
  rank: number
}

export interface Group {
  title: string
  targets: Target[]
  /** True if there are more matches than the group shows. */
  more?: boolean
}

/** most is how many targets a group shows. */
const most = 6
/** pause is how long typing has to stop before the server is asked. */
const pause = 120
const verbs = ['approve', 'reject', 'pause', 'resume', 'retry', 'cancel', 'confirm']
const wholeID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/

const nameOfRun = (run: Run): string => `${titleOf(run)} on ${placeOf(run)}`
const rankOfRun = (words: string[], run: Run): number | undefined => {
  if (words.length === 1 && words[0]!.length >= 6 && run.id.startsWith(words[0]!)) return equal
  const rank = rankOf(words, titleOf(run), [run.playbook.name, run.cluster, run.reason, run.requested_by, run.state].join(' '))
  return rank === undefined ? undefined : Math.max(rank, begins) // a playbook of that name comes first
}

/** useTargets searches for the words, and puts the group with the best match first. pending is true while requests are in flight. */
export function useTargets(words: string[], help: () => void): {groups: Group[]; pending: boolean; problem: string | undefined} {
  const typed = words.join(' ')
  const [settled, setSettled] = useState(typed)
  useEffect(() => {
    const timer = setTimeout(() => setSettled(typed), pause)
    return () => clearTimeout(timer)
  }, [typed])

  const clusters = useLoaded('clusters', readClusters, 0)
  const playbooks = useAll<Playbook>('/playbooks', {}, 60_000)
  const builtins = useBuiltins()
  const open = useLoaded('open', () => read<List<Run>>('/runs', {state: openStates.join(), children: 'true', limit: 500}), 0)
  const recent = useLoaded('recent', () => read<List<Run>>('/runs', {limit: 100}), 0)
  const nodes = useLoaded('nodes ' + settled, async () => (settled ? read<FoundNodes>('/nodes', {find: settled.replace(/^hold /, ''), limit: most}) : {items: [], more: false}), 0)
  const [first = '', ...others] = settled.split(' ')
  const hasVerb = first.length >= 3 && verbs.some((verb) => verb.startsWith(first))
  const older = useLoaded('runs ' + settled, () => findRuns(settled), 0)
  const hasNumber = /(^| )v?\d/.test(settled)
  const versions = useLoaded('versions ' + hasNumber, async () => (hasNumber ? (await read<Behind>('/behind', {limit: 1})).versions : []), 0)
  const foundNodes = useLast(nodes.value.value)
  const foundRuns = useLast(older.value.value)
  const runs = useMemo(
    () => [...new Map([...(open.value.value?.items ?? []), ...(recent.value.value?.items ?? []), ...(foundRuns ?? [])].map((run) => [run.id, run])).values()],
    [open.value.value, recent.value.value, foundRuns],
  )

  // Only the server knows which commands this user may give a run. If the search begins with a verb, ask about the matching runs.
  // Otherwise, ask about the run on the screen.
  const here = match('/runs/:id', path.value)?.id
  const candidates = runs.filter((run) => (hasVerb ? mayTake(run, first) && rankOfRun(others, run) !== undefined : run.id === here))
  const commanded = best(candidates, (run) => (run.id === here ? 0 : 1), most).map(({item}) => item)
  const offers = useLoaded('offers ' + commanded.map((run) => run.id).join(), () => Promise.all(commanded.map(commandsOf)), 0)
  const rights = useLoaded('rights', readRights, 0)
  const may = rights.value.value ?? {}

  const books = [...(playbooks.value.value ?? []), ...builtins]
  const holds = typed ? (clusters.value.value?.items.flatMap(holdsIn) ?? []) : []
  const unheld = (foundNodes?.items ?? []).filter((one) => !holds.some(({cluster, node}) => cluster === one.cluster_id && node === one.node_id))
  const onNode = (command: string, cluster: string, node: string) => ({name: `${capital(command)} ${node} in ${cluster}…`, to: pathWith(pathOf(cluster), {node}), command})
  const commands: Omit<Target, 'rank' | 'id'>[] = [
    ...(offers.value.value?.flat() ?? []),
    ...(may.control ? holds.map(({cluster, node}) => onNode('release', cluster, node)) : []),
    ...(may.start && words[0] === 'hold' ? unheld.map((one) => onNode('hold', one.cluster_id, one.node_id)) : []),
    ...screens.filter((screen) => screen.listed && (!screen.needs || may[screen.needs])).map((screen) => ({name: 'Go to ' + screen.title, to: screen.path})),
    ...(may.start && typed ? books.filter(isStartable).map(({name}) => ({name: `Start ${name}…`, to: pathWith('/start', {playbook: name})})) : []),
    ...(may.write && typed ? (playbooks.value.value ?? []).map(({name}) => ({name: 'Edit ' + name, to: `/playbooks/${encodeURIComponent(name)}/edit`})) : []),
    ...(may.write ? [{name: 'New playbook', to: newPath}, {name: 'New freeze…', to: '/schedules', command: 'freeze'}] : []),
    ...(may.write && may.start ? [{name: 'New schedule…', to: '/schedules', command: 'schedule'}] : []),
    ...(may.grant ? [{name: 'Give a role…', to: '/access', command: 'bind'}] : []),
    {name: utc.value ? 'Show local times' : 'Show times in UTC', act: () => (utc.value = !utc.value)},
    ...themes.map(([scheme, name]) => ({name: 'Colours: ' + name, act: () => (theme.value = scheme)})),
    {name: 'Show the keys', act: help},
  ]

  const group = <T,>(title: string, items: T[], rank: (item: T) => number | undefined, target: (item: T) => Omit<Target, 'rank' | 'id'>, limit = most): Group => {
    const found = best(items, rank, limit + 1)
    const targets = found.slice(0, limit).map(({item, rank}) => {
      const made = target(item)
      return {...made, rank, id: [title, made.name, made.to].join()}
    })
    return {title, targets, more: found.length > limit}
  }
  const groups = [
    group(
      'Clusters',
      typed ? (clusters.value.value?.items ?? []) : [],
      (one) => rankOf(words, one.cluster_id, `${selectorText(one.labels ?? {})} ${one.description ?? ''}`),
      (one) => ({name: one.cluster_id, about: <Verdict of={one} />, to: pathOf(one.cluster_id)}),
    ),
    group(
      'Versions',
      versions.value.value ?? [],
      (one) => rankOf(words, one.version, one.datastore),
      ({datastore, version, nodes, older}) => ({name: nameOf({datastore, version}), about: count(nodes, 'node') + (older ? ', older' : ''), to: pathWith('/clusters', {datastore, version})}),
    ),
    group(
      'Playbooks',
      typed ? books : [],
      (one) => rankOf(words, one.name, one.spec.description),
      (one) => ({name: one.name, about: one.spec.description, to: '/playbooks/' + encodeURIComponent(one.name)}),
    ),
    group(
      'Held nodes',
      holds,
      (one) => rankOf(words, one.node, ['held holds', one.cluster, one.holder, one.reason, one.overdue && 'overdue'].join(' ')),
      (one) => ({name: one.node, about: <>{one.cluster}, {one.holder} <State of={holdState(one)} /></>, to: pathWith(pathOf(one.cluster), {node: one.node})}),
    ),
    {
      ...group(
        'Nodes',
        typed ? unheld : [],
        (one) => rankOf(words, one.node_id, one.cluster_id),
        (one) => ({
          name: one.node_id,
          about: (
            <>
              {one.cluster_id} <State of={one.disabled ? 'DISABLED' : one.status} />
            </>
          ),
          to: pathWith(pathOf(one.cluster_id), {node: one.node_id}),
        }),
      ),
      more: foundNodes?.more,
    },
    group(
      'Runs',
      typed ? runs : runs.filter((run) => !isFinal(run) && !run.parent),
      (run) => rankOfRun(words, run),
      (run) => ({
        name: nameOfRun(run),
        about: (
          <>
            <Ago ts={run.created_ts} /> <State of={listedState(run)} />
          </>
        ),
        to: '/runs/' + run.id,
      }),
    ),
    group('Commands', commands, ({name}) => rankOfCommand(words, name), (one) => one, typed ? most : 24),
  ]
    .filter(({targets}) => targets.length > 0)
    .sort((a, b) => a.targets[0]!.rank - b.targets[0]!.rank)
  if (typed) groups.push({title: 'Documentation', targets: [{id: 'docs', name: `Search for “${typed}”`, rank: elsewhere, act: () => location.assign(pathWith('/docs/', {q: typed}))}]})

  const sources = [clusters, playbooks, open, recent, nodes, versions, older, offers, rights]
  return {
    groups,
    pending: typed !== settled || sources.some((source) => !source.value.value && !source.problem.value),
    problem: sources.find((source) => source.problem.value)?.problem.value?.message,
  }
}

async function readRights(): Promise<Record<string, boolean>> {
  return Object.fromEntries(await Promise.all(['start', 'control', 'write', 'audit', 'grant'].map(async (permission) => [permission, await maySomewhere({permission})])))
}

/** findRuns asks the server for runs that are too old to be among the recent ones. */
async function findRuns(typed: string): Promise<Run[]> {
  if (wholeID.test(typed)) return read<Run>('/runs/' + typed).then((run) => [run], () => [])
  return typed.length < 3 ? [] : (await read<List<Run>>('/runs', {search: typed, children: 'true', limit: most + 1})).items
}

/** mayTake reports whether a command could apply to the run. The verb may be only partly typed. */
function mayTake(run: Run, verb: string): boolean {
  if (isFinal(run)) return run.state !== 'DONE' && 'retry'.startsWith(verb)
  if ('approve'.startsWith(verb) || 'reject'.startsWith(verb)) return needsApproval(run)
  if ('resume'.startsWith(verb)) return run.state.startsWith('PAUS') || Boolean(run.campaign)
  return true
}

async function commandsOf(run: Run): Promise<Omit<Target, 'rank' | 'id'>[]> {
  const {items} = await read<List<Offer>>(`/runs/${run.id}/commands`)
  return verbs
    .filter((verb) => items.some((offer) => offer.verb === verb))
    .map((verb) => ({name: `${capital(verb)} ${nameOfRun(run)}…`, about: <State of={run.state} />, to: '/runs/' + run.id, command: verb}))
}

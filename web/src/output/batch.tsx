import type {JSX} from 'preact'
import {useEffect, useMemo, useRef, useState} from 'preact/hooks'
import {read} from '../api/client'
import {downloadPath} from '../api/output'
import type {Grid, Run} from '../api/types'
import type {Live} from '../data/live'
import {useLoaded} from '../data/load'
import type {RunNodes} from '../data/nodes'
import {isFinal} from '../data/runs'
import {query, setQuery} from '../router'
import {Problems} from '../ui/problems'
import {State} from '../ui/state'
import {Feed, NodeOutput} from './feed'
import {matchesOf, Tools, Trouble, useSettings, Viewer, type Settings} from './viewer'

/** How many nodes are shown at a time, and how many bytes of earlier output are loaded for each attempt. */
const columns = 8
const tail = 256 << 10

/** showBatchOf closes a node's panel, and shows the output of the node's last batch. */
export function showBatchOf(node: string): void {
  setQuery({output: 'batch:' + node, node: undefined})
}

/**
 * BatchOutput shows the output of several nodes side by side: either the running nodes, or the batch that the URL names.
 * It sends no requests to agents until the user opens it.
 */
export function BatchOutput({live, run}: {live: Live; run: Run}): JSX.Element | null {
  const chosen = query.value.get('output')
  const nodes = live.nodes.value
  if (run.campaign || !nodes || (!chosen && (isFinal(run) || !run.start_ts))) return null
  return (
    <section class="output-batch">
      <div class="title">
        <h2>Output</h2>
        <button type="button" aria-expanded={Boolean(chosen)} onClick={() => setQuery({output: chosen ? undefined : 'running'})}>
          {chosen ? 'Hide output' : 'Show output side by side'}
        </button>
      </div>
      {chosen?.startsWith('batch:') ? <OneBatch key={chosen} live={live} run={run} nodes={nodes} node={chosen.slice('batch:'.length)} /> : chosen && <Running live={live} run={run} nodes={nodes} />}
    </section>
  )
}

interface Props {
  live: Live
  run: Run
  nodes: RunNodes
}

/** Running shows the running nodes. A finished node stays until another node starts. While Follow is off, the columns do not change. */
function Running(props: Props): JSX.Element {
  const {live, run, nodes} = props
  const settings = useSettings()
  const shown = useRef<string[]>([])
  const running = useMemo(() => nodes.choose(['RUNNING'], '').map((place) => nodes.names[place]!), [nodes, live.changes.value])
  const known = new Set(shown.current)
  if ((settings.follow || known.size === 0) && running.some((name) => !known.has(name))) shown.current = running
  if (shown.current.length === 0) return <p class="empty">{isFinal(run) ? 'No node is running. For an earlier batch, open one of its nodes.' : 'No node is running now. The next batch will appear here.'}</p>
  return <Columns {...props} names={shown.current} settings={settings} />
}

function OneBatch({node, ...props}: Props & {node: string}): JSX.Element {
  const settings = useSettings()
  const place = useRef<HTMLParagraphElement>(null)
  const grid = useLoaded(`batch of ${props.run.id} ${node}`, () => read<Grid>(`/runs/${props.run.id}/grid`, {batches: 'true'}), 0)
  const {nodes = [], batches} = grid.value.value ?? {}
  const index = batches?.of[nodes.indexOf(node)] ?? -1
  const batch = batches?.values[index]
  const names = useMemo(() => (batch ? nodes.filter((_, i) => batches.of[i] === index) : []), [batch])
  useEffect(() => place.current?.parentElement?.scrollIntoView({block: 'start'}), [batch])
  return (
    <>
      <Problems of={[grid]} />
      <p ref={place} class="soft">
        {batch ? `Batch ${batch.batch}${batch.group ? ' of ' + batch.group : ''} in stage ${batch.stage}` : batches && `${node} has not been in a batch.`}
      </p>
      {batch && <Columns {...props} names={names} settings={settings} first={names.indexOf(node)} />}
    </>
  )
}

/** Columns reads the output of all its nodes over one connection, because a browser allows only six connections per server. */
function Columns({live, run, nodes, names, settings, first = 0}: Props & {names: string[]; settings: Settings; first?: number}): JSX.Element {
  const [chosenPage, setPage] = useState(Math.floor(first / columns))
  const page = Math.min(chosenPage, Math.ceil(names.length / columns) - 1)
  const shown = names.slice(page * columns, (page + 1) * columns)
  const earlier = useRef(new Map<string, NodeOutput>())
  const [feed, outputs, places] = useMemo(() => {
    const outputs = shown.map((name) => earlier.current.get(name) ?? new NodeOutput(true))
    earlier.current = new Map(shown.map((name, i) => [name, outputs[i]!]))
    return [new Feed({run: run.id, nodes: shown, lastStage: true, tail}, outputs), outputs, shown.map((name) => nodes.names.indexOf(name))] as const
  }, [JSON.stringify(shown), nodes.revision])
  void live.changes.value
  const states = places.map((place) => nodes.at(place).state)
  useEffect(() => feed.start(!isFinal(run)), [feed, isFinal(run)])
  const matches = outputs.map((output) => matchesOf(output, settings.pattern))
  const sum = (until: number): number => matches.slice(0, until).reduce((a, b) => a + b, 0)
  return (
    <>
      <Tools settings={settings} matches={sum(columns)}>
        {names.length > columns && (
          <div class="output-pages">
            <span class="soft">
              nodes {page * columns + 1}–{page * columns + shown.length} of {names.length.toLocaleString('en')}
            </span>
            <button type="button" disabled={page === 0} onClick={() => setPage(page - 1)}>
              Previous
            </button>
            <button type="button" disabled={(page + 1) * columns >= names.length} onClick={() => setPage(page + 1)}>
              Next
            </button>
          </div>
        )}
      </Tools>
      <Trouble of={feed} />
      <div class="output-columns">
        {shown.map((name, i) => (
          <div key={name}>
            <div class="output-head">
              <button type="button" class="plain" title={name} onClick={() => setQuery({node: name})}>
                {name}
              </button>
              <State of={states[i]!} />
              <a href={downloadPath(run.id, name)} download aria-label={'Download the output of ' + name}>
                Download
              </a>
            </div>
            <Viewer label={'Output of ' + name} output={outputs[i]!} settings={settings} before={sum(i)} empty={feed.begun.value ? 'No action was sent to this node yet.' : 'Reading…'} />
          </div>
        ))}
      </div>
    </>
  )
}

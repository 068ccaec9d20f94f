import type {JSX} from 'preact'
import type {PictureCopy, PictureNode} from '../api/types'
import {count} from '../data/runs'
import {styleOf, Sign, wordsOf} from '../ui/state'
import {Ago} from '../ui/time'
import {besideStatus, gravest, lookOf} from './condition'
import {Worst} from './findings'
import {lagOf, objectionOf, statusOf, whyOf} from './statuses'

/** Cards is the state that all node cards of one picture share. */
export interface Cards {
  nodes: Map<string, PictureNode>
  /** The nodes of the run's next batch. */
  next: string[]
  selected: string | undefined
  open: (node: string) => void
}

/** needs gives the colour and the label for each key of Picture.needs. */
export const needs: Record<string, [tone: string, words: string]> = {
  behind: ['warn', 'behind'],
  silent: ['odd', 'not answering'],
  held: ['busy', 'held'],
  overdue: ['bad', 'overdue'],
  unsafe: ['warn', 'unsafe to stop'],
  reboot: ['idle', 'due for a reboot'],
  restart: ['idle', 'due for a restart'],
}

export function Lag({of}: {of: Pick<PictureCopy, 'lag' | 'behind'>}): JSX.Element {
  return of.behind ? <span class="chip warn">{lagOf(of)} behind</span> : <>{lagOf(of)}</>
}

export function Version({of, older}: {of: string | undefined; older: boolean | undefined}): JSX.Element {
  return older ? <span class="older">{of} older</span> : <>{of}</>
}

/** roleOf returns a node's role. Without a role, it returns the last known role or a count of the node's shards. */
export function roleOf({role, last_role, leads, copies = 0}: PictureNode): string {
  if (role) return role.toLowerCase()
  return last_role ? 'was ' + last_role.toLowerCase() : leads ? `primary of ${leads}` : copies ? count(copies, 'shard') : ''
}

interface Props {
  name: string
  cards: Cards
  /** True if a line connects the card to its primary. The lag is then shown on that line. */
  linked?: boolean
}

/** NodeCard is one node in a picture. */
export function NodeCard({name, cards, linked}: Props): JSX.Element {
  const node = cards.nodes.get(name)!
  const {upkeep, in_run: mark} = node
  const status = statusOf(node)
  const work = upkeep?.other_work?.[0]
  const chip = (need: string, why: string | undefined) => why && <span class={'chip ' + needs[need]![0]} title={why}>{needs[need]![1]}</span>
  const problems = besideStatus(node)
  const tone = mark?.state === 'RUNNING' ? 'busy' : status !== 'HEALTHY' ? styleOf(status).tone : problems[0] ? styleOf(lookOf(gravest(problems)!)).tone : ''
  const next = mark?.state === 'PENDING' && cards.next.includes(name)
  return (
    <button type="button" class={`node-card ${tone}${node.stale ? ' stale' : ''}`} aria-current={cards.selected === name || undefined} onClick={() => cards.open(name)}>
      <span class="head">
        <b title={name}>{name}</b>
        <span class={node.role === 'PRIMARY' ? 'chip primary' : 'soft'}>{roleOf(node)}</span>
      </span>
      <span class="line soft">
        {node.zone && <span>zone {node.zone}</span>}
        {node.store_version && (
          <span>
            <Version of={node.store_version} older={node.older} />
          </span>
        )}
        {!linked && node.lag && !node.behind && <span>lag {lagOf(node)}</span>}
      </span>
      {status !== 'HEALTHY' && (
        <span class="folded">
          <span class={'state ' + styleOf(status).tone}>
            <Sign state={status} />
            {wordsOf(status)}
          </span>{' '}
          {whyOf(node)}
        </span>
      )}
      <Worst of={problems} />
      <span class="line">
        {!linked && node.behind && <Lag of={node} />}
        {node.stale && (
          <span class="chip odd" title={node.silent}>
            {node.silent ? 'last answer' : 'as of'} <Ago ts={node.observed_ts} />
          </span>
        )}
        {chip('unsafe', objectionOf(node))}
        {work && <span class="chip warn" title={work.what}>other work: {work.kind === 'resharding' ? 'data migration' : work.kind}</span>}
        {chip('reboot', upkeep?.needs_reboot)}
        {chip('restart', upkeep?.needs_restart)}
      </span>
      {mark && (
        <span class={'mark state ' + (next ? 'busy' : styleOf(mark.state).tone)}>
          <Sign state={next ? 'CHECKING' : mark.state} />
          {next ? 'next' : mark.step ? 'step ' + mark.step : mark.phase === 'CHECKING' ? 'health check' : mark.phase ? 'in the batch' : wordsOf(mark.state)}
        </span>
      )}
    </button>
  )
}

/** NodeCards are cards without lines between them. */
export function NodeCards({names, cards}: {names: string[]; cards: Cards}): JSX.Element | null {
  if (names.length === 0) return null
  return (
    <div class="cards">
      {names.map((name) => (
        <NodeCard key={name} name={name} cards={cards} />
      ))}
    </div>
  )
}

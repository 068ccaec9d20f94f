import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import type {Cancel, Offer, Resume, Retry, Run} from '../api/types'
import {flagsOf, isVariant, Variant} from '../campaigns/variant'
import {Release} from '../clusters/hold'
import type {Live} from '../data/live'
import {useLast} from '../data/load'
import {count, isFinal, placeOf, messageOf, unitOf, failureStates} from '../data/runs'
import {useAsked} from '../jump/asked'
import {go} from '../router'
import {Confirm} from '../ui/confirm'
import {Message} from '../ui/message'
import {State} from '../ui/state'
import {Approval} from './approval'
import {mostChosen, type Choice} from './choice'
import {shownState} from './figures'
import {Frozen} from './frozen'
import {plannedNodes, useAhead, type Ahead} from './plan'

const titles: Record<string, string> = {
  approve: 'Approve',
  confirm: 'Confirm',
  reject: 'Reject',
  pause: 'Pause',
  resume: 'Resume',
  retry: 'Retry',
  cancel: 'Cancel',
}

function nameOf(offer: Offer): string {
  if (offer.all) return `${titles[offer.verb]} the open runs`
  if (offer.label) return offer.verb === 'retry' ? offer.label + ' and retry' : offer.label
  return offer.kill ? 'Stop and cancel' : (titles[offer.verb] ?? offer.verb)
}

/** endsSomething reports whether a command ends the run. */
const endsSomething = (offer: Offer): boolean => offer.verb === 'cancel' || offer.verb === 'reject'

/** answers reports whether a command gives an approval or a confirmation. */
const answers = (offer: Offer): boolean => offer.verb === 'approve' || offer.verb === 'confirm'

/** goesOn reports whether a command continues the run without overriding a rule. */
const goesOn = (offer: Offer): boolean => ['approve', 'confirm', 'resume', 'retry'].includes(offer.verb) && !offer.override

/** plain returns the basic form of a variant command, if the server offers that form. */
const plain = (offers: Offer[], variant: Offer): Offer | undefined => offers.find((offer) => offer.verb === variant.verb && !offer.override && !offer.failed && !isVariant(offer))

/** buttonOf returns a button's label. The label of a retry includes the number of nodes. */
function buttonOf(offer: Offer, run: Run): string {
  if (offer.verb !== 'retry' || offer.nodes === 0 || offer.override) return nameOf(offer)
  const n = offer.nodes.toLocaleString('en')
  const failed = failureStates.reduce((sum, state) => sum + (run.counts[state] ?? 0), 0)
  return offer.failed ? `Retry only ${n} failed` : offer.nodes === failed || (!isFinal(run) && !run.campaign) ? `Retry ${n} failed` : `Continue with ${count(offer.nodes, unitOf(run))}`
}

interface Props {
  live: Live
  run: Run
  offers: Offer[]
  choice: Choice
  ahead: Ahead
}

/** Commands shows a button for each command that the server offers. The main button continues the whole run, and overrides come last. */
export function Commands({live, run, offers, choice, ahead}: Props): JSX.Element {
  const [chosen, setChosen] = useState<{offer: Offer; nodes?: string[]}>()
  const buttons = offers.filter((offer) => !offer.kill && !offer.override && (!isVariant(offer) || !plain(offers, offer)))
  useAsked(buttons.map(({verb}) => verb), (verb) => setChosen({offer: buttons.find((offer) => offer.verb === verb)!}))
  const kill = offers.find((offer) => offer.kill)
  const retryChosen = (): void => {
    const nodes = [...choice.names].sort(new Intl.Collator('en', {numeric: true}).compare)
    const consequence = `${count(nodes.length, unitOf(run))} will continue from where each stopped. The others stay as they are${isFinal(run) ? '' : ', and the run continues'}${run.counts.UNKNOWN ? '. A step with an unknown result may have run already' : ''}`
    setChosen({offer: {verb: 'retry', nodes: nodes.length, consequence}, nodes})
  }
  return (
    <>
      <div class="commands">
        {run.hold && !isFinal(run) && <Release hold={run.hold} again={() => void live.refresh()} />}
        {buttons.map((offer, i) => (
          <button key={offer.verb + offer.failed} type="button" class={endsSomething(offer) ? 'danger' : i === 0 && goesOn(offer) ? 'main' : undefined} onClick={() => setChosen({offer})}>
            {buttonOf(offer, run)}…
          </button>
        ))}
        {kill && !offers.some((offer) => offer.verb === 'cancel' && !offer.kill) && (
          <button type="button" class="danger" onClick={() => setChosen({offer: kill})}>
            Stop actions…
          </button>
        )}
        {offers
          .filter((offer) => offer.override)
          .map((offer) => (
            <button key={offer.verb} type="button" class="override" onClick={() => setChosen({offer})}>
              {nameOf(offer)}…
            </button>
          ))}
      </div>
      {choice.names.size > 0 && (
        <div class="run-chosen">
          <span role="status">
            {count(choice.names.size, unitOf(run))} chosen{choice.names.size === mostChosen && ' (the maximum)'}
          </span>
          <button type="button" class="main" onClick={retryChosen}>
            Retry {choice.names.size.toLocaleString('en')} chosen…
          </button>
          <button type="button" onClick={choice.clear}>
            Clear
          </button>
        </div>
      )}
      {chosen && <Command {...chosen} offers={offers} run={run} live={live} ahead={ahead} sent={choice.clear} close={() => setChosen(undefined)} />}
    </>
  )
}

interface CommandProps extends Omit<Props, 'choice'> {
  offer: Offer
  /** The nodes that the user has chosen for a retry. */
  nodes?: string[]
  sent: () => void
  close: () => void
}

const shownNames = 10

function Command({offer, nodes, offers, run, live, ahead, sent, close}: CommandProps): JSX.Element {
  const [kills, setKills] = useState(false)
  const [varies, setVaries] = useState(false)
  const fresh = useAhead(run, {fresh: true, needed: answers(offer)})
  const kill = offer.kill ? undefined : offers.find((other) => other.kill)
  const variant = useLast(offers.find((other) => isVariant(other) && other.verb === offer.verb && !offer.override)) // keep the user's choice even if the offer disappears
  const given = kills && kill ? kill : varies && variant ? variant : offer
  const some = offer.failed || nodes !== undefined // the other offers are for all nodes
  const concerned = count((some ? offer : given).nodes, unitOf(run))
  return (
    <Confirm
      title={`${offer.label ? offer.label + ' for' : (titles[offer.verb] ?? offer.verb)}${given.stage ? ` stage ${given.stage} of` : ''} ${run.campaign ? 'the campaign ' + run.playbook.name : `${run.playbook.name} on ${run.cluster}`}?`}
      facts={[
        [run.campaign ? 'selects from' : 'cluster', <b>{placeOf(run)}</b>],
        ['state', <State of={shownState(run)} />],
        ...(given.stage ? ([['stage', given.stage]] as [string, string][]) : []),
        ...(offer.override ? ([['blocked by', <Message of={messageOf(run)} />]] as [string, JSX.Element][]) : []),
        ['concerns', offer.stage ? plannedFor(offer, run, fresh.plan ? fresh : ahead) : !answers(offer) && offer.verb !== 'retry' ? undefined : nodes ? `${concerned}: ${nodes.slice(0, shownNames).join(', ')}${nodes.length > shownNames ? ' …' : ''}` : concerned],
      ]}
      consequence={some && given.latest ? withLatest(run, concerned) : given.consequence}
      action={given.kill || given.verb !== 'cancel' ? nameOf(given) : `Cancel the ${run.campaign ? 'campaign' : 'run'}`}
      danger={endsSomething(offer) || Boolean(offer.override)}
      reason={offer.override ? 'required' : 'optional'}
      line={(reason) => [
        'run',
        offer.verb,
        run.id,
        ...(given.stage ? ['--stage', given.stage] : []),
        ...(offer.failed ? ['--failed'] : []),
        ...(nodes ?? []).flatMap((node) => ['--node', node]),
        ...(given.kill ? ['--kill'] : []),
        ...(given.override ?? []).flatMap((rule) => ['--override', rule]),
        ...flagsOf(given),
        ...(reason ? ['--reason', reason] : []),
      ]}
      send={async ({reason, write}) => {
        const {stage, kill, override, all, latest} = given
        try {
          const answer = await write<Run>('POST', `/runs/${run.id}/${offer.verb}`, {stage, kill, override, all, latest, failed: offer.failed, nodes, reason: reason || undefined} satisfies Cancel & Resume & Retry)
          sent()
          if (answer.id !== run.id) go('/runs/' + answer.id)
        } finally {
          void live.refresh()
        }
      }}
      close={close}
    >
      {answers(offer) && <Approval run={run} live={live} fresh={fresh} known={ahead} />}
      {(goesOn(offer) || offer.override) && !run.campaign && <Frozen run={run} />}
      {variant && !isVariant(offer) && <Variant of={variant} checked={varies} set={setVaries} />}
      {kill && offer.verb === 'cancel' && (
        <label class="check">
          <input type="checkbox" checked={kills} onChange={(event) => setKills(event.currentTarget.checked)} />
          Stop the actions in flight instead of waiting for them
        </label>
      )}
    </Confirm>
  )
}

const withLatest = (run: Run, concerned: string): string =>
  run.campaign ? `the campaign continues with the latest revisions. New runs cover the unfinished nodes in ${concerned}` : `a new run of the latest revision takes ${concerned}, each from its first step`

/** plannedFor counts the nodes of the stage to approve or reject, if the plan has them. The offer's own count includes all remaining nodes. */
function plannedFor(offer: Offer, run: Run, {plan}: Ahead): string | undefined {
  const stage = run.stages.findLast(({name}) => name === offer.stage)
  const nodes = stage ? plannedNodes(plan, stage) : 0
  return nodes ? count(nodes, unitOf(run)) : undefined
}

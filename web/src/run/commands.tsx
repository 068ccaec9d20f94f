import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import {read, write} from '../api/client'
import type {List, Offer, Run} from '../api/types'
import {flagsOf, isVariant, Variant} from '../campaigns/variant'
import type {Live} from '../data/live'
import {useLast, useLoaded} from '../data/load'
import {count, isFinal, placeOf, unitOf} from '../data/runs'
import {Confirm} from '../ui/confirm'
import {PastLimit} from '../ui/past_limit'
import {State} from '../ui/state'

const titles: Record<string, string> = {
  approve: 'Approve',
  reject: 'Reject',
  pause: 'Pause',
  resume: 'Resume',
  retry: 'Retry',
  cancel: 'Cancel',
}

export function nameOf(offer: Offer): string {
  if (offer.all) return `${titles[offer.verb]} the open runs`
  if (offer.override_limit) return offer.verb === 'retry' ? 'Retry' : 'Go on'
  return offer.kill ? 'Stop and cancel' : (titles[offer.verb] ?? offer.verb)
}

/** endsSomething: it cannot be taken back. */
const endsSomething = (offer: Offer): boolean => offer.verb === 'cancel' || offer.verb === 'reject'

/** goesOn: it is what the run waits for. */
const goesOn = (offer: Offer): boolean => ['approve', 'resume', 'retry'].includes(offer.verb)

/** plain is the same command without an override or a variant, if the run takes it. */
const plain = (offers: Offer[], override: Offer): Offer | undefined => offers.find((offer) => offer.verb === override.verb && !offer.override_limit && !isVariant(offer))

/** Commands are those that the run takes now, and that the caller may give: the server says which. */
export function Commands({live, run}: {live: Live; run: Run}): JSX.Element {
  const what = [run.id, run.state, run.waiting?.for, run.waiting?.stage, JSON.stringify(run.counts), run.campaign && run.last_command?.ts].join()
  const offers = useOffers(run.id, what, run.campaign && !isFinal(run) ? 3000 : 0) // they also depend on its children
  const [chosen, setChosen] = useState<Offer>()
  return (
    <div class="commands">
      {offers
        .filter((offer) => !offer.kill && (!(offer.override_limit || isVariant(offer)) || !plain(offers, offer)))
        .map((offer, i) => (
          <button key={offer.verb} type="button" class={endsSomething(offer) ? 'danger' : i === 0 && goesOn(offer) ? 'main' : undefined} onClick={() => setChosen(offer)}>
            {nameOf(offer)}…
          </button>
        ))}
      {offers.some((offer) => offer.kill) && !offers.some((offer) => offer.verb === 'cancel' && !offer.kill) && (
        <button type="button" class="danger" onClick={() => setChosen(offers.find((offer) => offer.kill))}>
          Stop actions…
        </button>
      )}
      {chosen && <Command offer={chosen} kill={chosen.kill ? undefined : offers.find((offer) => offer.kill)} past={offers.find((offer) => offer.override_limit && offer.verb === chosen.verb)} variant={offers.find((offer) => isVariant(offer) && offer.verb === chosen.verb)} run={run} live={live} close={() => setChosen(undefined)} />}
    </div>
  )
}

/** useOffers keeps the last known offers while the next ones are read, so that buttons stay where they are. */
function useOffers(id: string, what: string, every: number): Offer[] {
  const loaded = useLoaded('offers ' + what, () => read<List<Offer>>(`/runs/${encodeURIComponent(id)}/commands`), every)
  return useLast(loaded.value.value?.items) ?? []
}

interface CommandProps {
  offer: Offer
  kill: Offer | undefined
  /** The same command, past the limit on nodes that are down. */
  past: Offer | undefined
  /** The same command for a campaign, with all or latest. */
  variant: Offer | undefined
  run: Run
  live: Live
  close: () => void
}

function Command({offer, kill, past, variant: offered, run, live, close}: CommandProps): JSX.Element {
  const [kills, setKills] = useState(false)
  const [pastLimit, setPastLimit] = useState(false)
  const [varies, setVaries] = useState(false)
  const variant = useLast(offered) // a choice that was made must not vanish
  const given = kills && kill ? kill : pastLimit && past ? past : varies && variant ? variant : offer
  return (
    <Confirm
      title={`${titles[offer.verb] ?? offer.verb}${given.stage ? ` stage ${given.stage} of` : ''} ${run.campaign ? 'the campaign ' + run.playbook.name : `${run.playbook.name} on ${run.cluster}`}?`}
      facts={[
        [run.campaign ? 'selects from' : 'cluster', <b>{placeOf(run)}</b>],
        ['state', <State of={run.state} />],
        ...(given.stage ? ([['stage', given.stage]] as [string, string][]) : []),
        ['concerns', count(given.nodes, unitOf(run))],
      ]}
      consequence={given.consequence}
      action={given.kill || given.verb !== 'cancel' ? nameOf(given) : `Cancel the ${run.campaign ? 'campaign' : 'run'}`}
      danger={endsSomething(offer) || given.override_limit}
      reason={given.override_limit ? 'required' : 'optional'}
      line={(reason) => [
        'run',
        offer.verb,
        run.id,
        ...(given.stage ? ['--stage', given.stage] : []),
        ...(given.kill ? ['--kill'] : []),
        ...(given.override_limit ? ['--override-limit'] : []),
        ...flagsOf(given),
        ...(reason ? ['--reason', reason] : []),
      ]}
      send={async ({reason, key, waits}) => {
        try {
          await write('POST', `/runs/${run.id}/${offer.verb}`, {stage: given.stage, kill: given.kill, override_limit: given.override_limit, all: given.all, latest: given.latest, reason: reason || undefined}, key, waits)
        } finally {
          void live.look()
        }
      }}
      close={close}
    >
      {past && !offer.override_limit && <PastLimit rules={(run.waiting ?? run.error)?.data?.cluster_rule === true} checked={pastLimit} set={setPastLimit} />}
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

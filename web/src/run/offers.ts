import {read} from '../api/client'
import type {List, Offer, Run} from '../api/types'
import {useLast, useLoaded} from '../data/load'
import {isFinal} from '../data/runs'

/** useOffers are the commands that the run takes now, and that the caller may give. The last ones stay while the next are read, so that buttons do not move, unless the run has ended or begun again. */
export function useOffers(run: Run): Offer[] {
  const what = [run.id, run.state, run.waiting?.for, run.waiting?.stage, run.waiting?.data?.code, run.waiting?.until, run.override, run.unsettled, JSON.stringify(run.counts), run.campaign && run.last_command?.ts].join()
  const every = run.campaign && !isFinal(run) ? 3000 : 0 // they also depend on its children
  const loaded = useLoaded('offers ' + what, async () => ({...(await read<List<Offer>>(`/runs/${encodeURIComponent(run.id)}/commands`)), ended: isFinal(run)}), every)
  const last = useLast(loaded.value.value)
  return last?.ended === isFinal(run) ? last.items.filter((offer) => !offer.override_limit) : [] // that lifts several rules at once
}

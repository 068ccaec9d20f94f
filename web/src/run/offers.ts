import {read} from '../api/client'
import type {List, Offer, Run} from '../api/types'
import {useLast, useLoaded} from '../data/load'
import {isFinal} from '../data/runs'

/**
 * useOffers returns the commands that the caller may give the run now.
 * It keeps the previous commands during a reload, so that the buttons do not move.
 * It drops them at once when the run ends or restarts.
 */
export function useOffers(run: Run): Offer[] {
  const what = [run.id, run.state, run.waiting?.for, run.waiting?.stage, run.waiting?.data?.code, run.waiting?.until, run.waiting?.data?.handed_over && run.waiting.explanation?.headline, run.override, run.unsettled, JSON.stringify(run.counts), run.campaign && run.last_command?.ts].join()
  const every = run.campaign && !isFinal(run) ? 3000 : 0 // a campaign's commands also depend on its child runs
  const loaded = useLoaded('offers ' + what, async () => ({...(await read<List<Offer>>(`/runs/${encodeURIComponent(run.id)}/commands`)), ended: isFinal(run)}), every)
  const last = useLast(loaded.value.value)
  return last?.ended === isFinal(run) ? last.items.filter((offer) => !offer.override_limit) : [] // override_limit would lift several rules at once
}

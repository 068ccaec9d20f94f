import type {JSX} from 'preact'
import type {Run} from '../api/types'
import {titleOf} from '../data/runs'

export function CampaignMark(): JSX.Element {
  return <span class="tag">campaign</span>
}

/** RunLink names a run in a list. It marks a campaign, and names the campaign of a child. */
export function RunLink({run}: {run: Run}): JSX.Element {
  return (
    <>
      <a href={'/runs/' + run.id}>{titleOf(run)}</a> {run.campaign && <CampaignMark />}
      {run.parent && <span class="soft">of {run.parent.campaign === run.playbook.name ? 'a campaign' : run.parent.campaign}</span>}
    </>
  )
}

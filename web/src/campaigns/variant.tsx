import type {JSX} from 'preact'
import type {Offer} from '../api/types'

/** isVariant reports whether a command also applies to a campaign's open child runs, or uses the latest playbook revisions. */
export const isVariant = (offer: Offer): boolean => Boolean(offer.all || offer.latest)

/** flagsOf returns the flags of replictl for a variant. */
export const flagsOf = (offer: Offer): string[] => (offer.all ? ['--all'] : offer.latest ? ['--revision', 'latest'] : [])

/** Variant lets a person choose the variant of a command. */
export function Variant({of, checked, set}: {of: Offer; checked: boolean; set: (checked: boolean) => void}): JSX.Element {
  return (
    <label class="check">
      <input type="checkbox" checked={checked} onChange={(event) => set(event.currentTarget.checked)} />
      {of.latest ? 'Use the latest revision of each playbook' : `Also ${of.verb} the open runs`}
    </label>
  )
}

import {signal} from '@preact/signals'
import type {JSX} from 'preact'
import {Banner} from './banner'

/** notice is what became of a command whose dialog is closed. It stays until it is dismissed, or another command is given. */
export const notice = signal<{text: string; warns: boolean} | undefined>()

export function Notice(): JSX.Element {
  return (
    <div class="notice" role="status">
      {notice.value && (
        <Banner like={notice.value.warns ? 'PENDING_APPROVE' : 'CANCELLED'}>
          {notice.value.text}{' '}
          <button type="button" onClick={() => (notice.value = undefined)}>
            Dismiss
          </button>
        </Banner>
      )}
    </div>
  )
}

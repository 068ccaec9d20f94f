import {signal} from '@preact/signals'
import type {JSX} from 'preact'
import {Banner} from './banner'

/** notice reports the outcome of a command after its dialog has closed. It stays until the user dismisses it or gives another command. */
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

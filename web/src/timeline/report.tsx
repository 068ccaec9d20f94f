import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import {problemFrom, read} from '../api/client'
import type {Report, Run} from '../api/types'
import {Dialog} from '../ui/dialog'
import {notice} from '../ui/notice'

/** CopyReport copies a run's report to the clipboard. If the clipboard is unavailable, it shows the report in a dialog. */
export function CopyReport({run}: {run: Run}): JSX.Element {
  const [copied, setCopied] = useState(false)
  const [shown, show] = useState('')
  const copy = async (): Promise<void> => {
    const text = read<Report>(`/runs/${run.id}/report`).then((report) => report.markdown)
    try {
      // Safari allows a clipboard write only during the click, so pass a promise instead of awaiting the text.
      await navigator.clipboard.write([new ClipboardItem({'text/plain': text.then((markdown) => new Blob([markdown], {type: 'text/plain'}))})])
      setCopied(true)
      setTimeout(() => setCopied(false), 3000)
    } catch {
      text.then(show, (error) => (notice.value = {text: 'The report was not copied: ' + problemFrom(error).message, warns: true}))
    }
  }
  return (
    <>
      <button type="button" aria-live="polite" onClick={copy}>
        {copied ? 'Report copied' : 'Copy report'}
      </button>
      {shown && (
        <Dialog title="Copy the report" close={() => show('')}>
          <form onSubmit={(event) => (event.preventDefault(), show(''))}>
            <label>
              This browser blocks access to the clipboard. Copy the selected text yourself.
              <textarea readOnly rows={16} value={shown} onFocus={(event) => event.currentTarget.select()} />
            </label>
            <button>Close</button>
          </form>
        </Dialog>
      )}
    </>
  )
}

import type {JSX} from 'preact'
import {useEffect, useState} from 'preact/hooks'
import {write} from '../api/client'
import {useMaySomewhere} from '../data/rights'
import {Confirm} from '../ui/confirm'
import {Foreseen} from '../ui/foreseen'

/** ApplyButton stores documents of any kind, for who may do that. */
export function ApplyButton({again}: {again: () => void}): JSX.Element | null {
  const may = useMaySomewhere({permission: 'write'})
  const [applying, setApplying] = useState(false)
  if (!may) return null
  return (
    <>
      <button type="button" onClick={() => setApplying(true)}>
        Apply…
      </button>
      {applying && <Apply again={again} close={() => setApplying(false)} />}
    </>
  )
}

function Apply({again, close}: {again: () => void; close: () => void}): JSX.Element {
  const [text, setText] = useState('')
  const written = useRested(text)
  const take = async (file: File | undefined): Promise<void> => {
    if (file) setText(await file.text())
  }
  return (
    <Confirm
      title="Apply playbooks, campaigns, clusters, schedules and freezes"
      facts={[]}
      consequence={written.trim() ? <Foreseen path="/apply" body={written} /> : 'All documents are stored, or none if one has a problem.'}
      action="Apply"
      reason="none"
      line={() => ['apply', '-f', 'FILE']}
      send={async ({key, waits}) => {
        try {
          await write('POST', '/apply', text, key, waits)
        } finally {
          again()
        }
      }}
      close={close}
    >
      <label>
        From a file
        <input type="file" accept=".yaml,.yml,.json" onChange={(event) => void take(event.currentTarget.files?.[0])} />
      </label>
      <label>
        Documents
        <textarea required rows={14} spellcheck={false} value={text} placeholder="apiVersion: replicante.io/v1" onInput={(event) => setText(event.currentTarget.value)} />
      </label>
    </Confirm>
  )
}

/** useRested is a text as it was when nobody had changed it for a moment. */
function useRested(text: string): string {
  const [rested, setRested] = useState(text)
  useEffect(() => {
    const timer = setTimeout(() => setRested(text), 300)
    return () => clearTimeout(timer)
  }, [text])
  return rested
}

import type {ComponentChildren, JSX} from 'preact'
import {useState} from 'preact/hooks'
import type {Freeze} from '../api/types'
import {Scope} from '../clusters/links'
import {scopeOf} from '../clusters/selector'
import {useMay} from '../data/rights'
import {EditLink} from '../editor/links'
import {CommandLine} from '../ui/command_line'
import {Confirm} from '../ui/confirm'
import {Facts} from '../ui/facts'
import {Foreseen} from '../ui/foreseen'
import {Mark} from '../ui/mark'
import {Panel} from '../ui/panel'
import {Ago, Time} from '../ui/time'
import {Clock, Window} from './times'

/** FreezeState shows whether a freeze is in effect, and when it next begins or ends. */
export function FreezeState({now}: Freeze): JSX.Element | null {
  if (!now) return null
  if (now.holds)
    return (
      <>
        <Mark like="FROZEN">frozen now</Mark>
        {now.until_ts && <Change word="ends" ts={now.until_ts} />}
      </>
    )
  if (!now.next_ts) return <Mark like="SKIPPED">over</Mark>
  return (
    <>
      <Mark like="WAITING">not frozen</Mark>
      <Change word="begins" ts={now.next_ts} />
    </>
  )
}

function Change({word, ts}: {word: string; ts: string}): JSX.Element {
  return (
    <div class="soft">
      {word} <Ago ts={ts} />
    </div>
  )
}

/** Period shows the times at which a freeze is in effect. */
export function Period({spec}: Freeze): JSX.Element {
  const parts: ComponentChildren[] = (spec.windows ?? []).map((window, i) => <Window key={i} of={window} />)
  if (spec.from || spec.to)
    parts.push(
      <div>
        {spec.from && (
          <>
            From <Clock ts={spec.from} />{' '}
          </>
        )}
        {spec.to && (
          <>
            until <Clock ts={spec.to} />
          </>
        )}
      </div>,
    )
  return <>{parts.length ? parts : <div>until it is deleted</div>}</>
}

interface Props {
  freeze: Freeze
  again: () => void
  close: () => void
}

export function FreezePanel({freeze, again, close}: Props): JSX.Element {
  const {clusters, selector, reason} = freeze.spec
  const may = useMay(...clusters.map((cluster) => ({permission: 'write', cluster})))
  const [deleting, setDeleting] = useState(false)
  const path = '/freezes/' + encodeURIComponent(freeze.name)
  return (
    <Panel kind="Freeze" name={freeze.name} close={close}>
      <div>
        <FreezeState {...freeze} />
      </div>
      {may !== false && (
        <div class="commands">
          {may && <EditLink kind="freeze" name={freeze.name} />}
          {may && (
            <button type="button" class="danger" onClick={() => setDeleting(true)}>
              Delete…
            </button>
          )}
        </div>
      )}
      <Facts
        of={[
          ['reason', reason],
          ['clusters', <Scope patterns={clusters} selector={selector} />],
          ['when', <Period {...freeze} />],
          [
            'applied',
            <>
              <Time ts={freeze.update_ts} />, revision {freeze.revision}
            </>,
          ],
        ]}
      />
      <p class="soft">During the freeze, no run starts in these clusters, and runs open no batch. Open batches finish.</p>
      <CommandLine args={['freeze', 'get', freeze.name]} />
      {deleting && (
        <Confirm
          title={`Delete ${freeze.name}?`}
          facts={[['clusters', <b>{scopeOf(clusters, selector)}</b>], ...(reason ? ([['reason', reason]] as [string, string][]) : [])]}
          consequence={<Foreseen path={path} />}
          action="Delete"
          danger
          reason="none"
          line={() => ['freeze', 'delete', freeze.name]}
          send={async ({write}) => {
            try {
              await write('DELETE', path)
            } finally {
              again()
            }
          }}
          close={() => setDeleting(false)}
        />
      )}
    </Panel>
  )
}

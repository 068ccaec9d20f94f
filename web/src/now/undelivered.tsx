import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import {read} from '../api/client'
import type {Delivery, List} from '../api/types'
import {useLoaded} from '../data/load'
import {useMay} from '../data/rights'
import {Confirm} from '../ui/confirm'
import {Foreseen} from '../ui/foreseen'
import {Table} from '../ui/table'
import {Ago} from '../ui/time'

/** Undelivered lists the notifications that could not be delivered within a day. It renders nothing if there are none. */
export function Undelivered(): JSX.Element | null {
  const all = useLoaded('notifications', () => read<List<Delivery>>('/notifications', {limit: 1000}), 30_000)
  const [again, setAgain] = useState<Delivery>()
  const rows = all.value.value?.items.filter((one) => one.undelivered) ?? []
  if (rows.length === 0) return null
  const path = again && `/runs/${again.run_id}/notifications/${encodeURIComponent(again.hook)}/retry`
  return (
    <section data-needs="">
      <h2>
        Notifications that did not arrive <span class="soft">{rows.length}</span>
      </h2>
      <Table
        label="Notifications that did not arrive"
        rows={rows}
        id={(one) => one.run_id + one.hook}
        columns={[
          {name: 'Hook', cell: (one) => one.hook, width: 130},
          {name: 'Run', cell: (one) => <a href={'/runs/' + one.run_id}>{one.playbook}</a>, width: 200},
          {name: 'Cluster', cell: (one) => one.cluster, width: 140},
          {name: 'Why', cell: (one) => one.undelivered!.reason, grows: true},
          {name: 'Since', cell: (one) => <Ago ts={one.undelivered!.since_ts} />, when: true, width: 130},
          {name: 'Change', cell: (one) => <Send of={one} send={() => setAgain(one)} />, width: 130},
        ]}
      />
      {again && path && (
        <Confirm
          title={`Send to ${again.hook} again?`}
          facts={[
            ['cluster', <b>{again.cluster}</b>],
            ['run', again.run_id],
          ]}
          consequence={<Foreseen path={path} />}
          action="Send"
          reason="none"
          line={() => ['notify', 'retry', again.hook, again.run_id]}
          send={async ({write}) => {
            try {
              await write('POST', path)
            } finally {
              all.again()
            }
          }}
          close={() => setAgain(undefined)}
        />
      )}
    </section>
  )
}

function Send({of, send}: {of: Delivery; send: () => void}): JSX.Element | null {
  if (!useMay({permission: 'control', cluster: of.cluster, playbook: of.playbook})) return null
  return (
    <button type="button" class="plain" aria-label={`Send the undelivered events of run ${of.run_id} to ${of.hook}`} onClick={send}>
      Send again…
    </button>
  )
}

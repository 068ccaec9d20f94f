import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import {Missing} from '../access/missing'
import {nameOf} from '../api/access'
import type {AuditEntry} from '../api/types'
import {placeAt} from '../data/history'
import {usePages} from '../data/pages'
import {query, setQuery} from '../router'
import {CommandLine} from '../ui/command_line'
import {Facts} from '../ui/facts'
import {FilterToggle} from '../ui/filter_toggle'
import {Mark} from '../ui/mark'
import {Moment} from '../ui/moment'
import {Panel, WithPanel} from '../ui/panel'
import {Problems} from '../ui/problems'
import {Table} from '../ui/table'
import {Time} from '../ui/time'

const results: Record<string, string> = {done: 'DONE', rejected: 'INCOMPLETE', denied: 'FAILED'}
const texts = ['caller', 'operation', 'cluster', 'run']

export function Audit(): JSX.Element {
  const given = (name: string): string => query.value.get(name) ?? ''
  const filter = Object.fromEntries([...texts, 'result', 'since', 'until'].map((name) => [name, given(name)]))
  const entries = usePages<AuditEntry>('/audit', {...filter, limit: 100}, (entry) => placeAt(entry.ts, entry.id), 10_000)
  const [open, setOpen] = useState<AuditEntry>()
  return (
    <WithPanel panel={open && <Entry key={open.id} of={open} close={() => setOpen(undefined)} />}>
      <h1>Audit</h1>
      <p class="soft">Every request that changed something, or was refused.</p>
      <form class="filter" onSubmit={(event) => event.preventDefault()}>
        <FilterToggle names={[...query.value.keys()]} />
        {texts.map((name, i) => (
          <label key={name}>
            {name}
            <input
              type="search"
              size={12}
              key={given(name)}
              defaultValue={given(name)}
              placeholder="any"
              data-find={i === 0 ? '' : undefined}
              onChange={(event) => setQuery({[name]: event.currentTarget.value.trim()})}
            />
          </label>
        ))}
        <label>
          result
          <select value={given('result')} onChange={(event) => setQuery({result: event.currentTarget.value})}>
            <option value="">any</option>
            {Object.keys(results).map((result) => (
              <option key={result}>{result}</option>
            ))}
          </select>
        </label>
        {['since', 'until'].map((name) => (
          <Moment key={name} name={name} value={given(name)} set={(value) => setQuery({[name]: value})} />
        ))}
      </form>
      <Problems of={[entries.newest]} />
      <Missing to="read the audit" permission="audit" />
      {entries.newer && (
        <button type="button" onClick={entries.newer}>
          Newer entries
        </button>
      )}
      {entries.rows && (
        <Table
          label="Audit, newest first"
          rows={entries.rows}
          id={(entry) => entry.id}
          open={setOpen}
          selected={open?.id}
          empty={Object.values(filter).some(Boolean) ? 'No entry matches.' : 'No request has been recorded yet.'}
          columns={[
            {name: 'Result', cell: (entry) => <ResultOf {...entry} />, width: 100},
            {name: 'Time', cell: (entry) => <Time ts={entry.ts} />, width: 160},
            {name: 'Caller', cell: (entry) => nameOf(entry.caller) || <span class="soft">not logged in</span>, width: 180},
            {name: 'Operation', cell: (entry) => entry.operation || <span class="soft">{wordsOfCode(entry)}</span>, width: 160},
            {name: 'About', cell: (entry) => (entry.result !== 'done' && Object.keys(entry.target).length === 0 ? <code>{entry.call}</code> : <About {...entry.target} />), grows: true},
            {name: 'From', cell: (entry) => entry.caller.address, wide: true},
          ]}
        />
      )}
      {entries.older && (
        <button type="button" onClick={() => void entries.older!()}>
          Older entries
        </button>
      )}
      {entries.problem && <p class="problem">{entries.problem}</p>}
    </WithPanel>
  )
}

const wordsOfCode = ({code}: AuditEntry): string | undefined => code?.replaceAll('_', ' ')

function ResultOf({result, code}: AuditEntry): JSX.Element {
  return (
    <span title={code}>
      <Mark like={results[result] ?? result}>{result}</Mark>
    </span>
  )
}

const isOverride = (object: string): boolean => object.startsWith('override/')

function About({run_id, playbook, cluster, node, stage, objects = [], reason}: AuditEntry['target']): JSX.Element {
  const parts = [stage && 'stage ' + stage, node && 'node ' + node, objects.filter((one) => !isOverride(one)).join(', ')].filter(Boolean)
  return (
    <>
      {run_id ? <a class="in-text" href={'/runs/' + run_id}>{playbook ?? 'run'}</a> : playbook}
      {(run_id || playbook) && parts.length > 0 && ', '}
      {parts.join(', ')}
      {cluster && ` on ${cluster}`}
      {objects.filter(isOverride).map((one) => (
        <span key={one}>
          {' '}
          <span class="chip warn">{one.replace('/', ': ').replaceAll('_', ' ')}</span>
        </span>
      ))}
      {reason && <> <q class="soft">{reason}</q></>}
    </>
  )
}

function Entry({of, close}: {of: AuditEntry; close: () => void}): JSX.Element {
  const {caller, target} = of
  const name = caller.on_behalf_of ?? caller.name
  return (
    <Panel kind="Entry" name={of.operation || of.call!} close={close}>
      <p>
        <ResultOf {...of} /> {wordsOfCode(of)} {of.status ? <span class="soft">({of.status})</span> : null}
      </p>
      <Facts
        of={[
          ['time', <Time ts={of.ts} />],
          ['caller', name ? <a href={'/audit?caller=' + encodeURIComponent(name)}>{nameOf(caller)}</a> : 'not logged in'],
          ['login method', caller.how],
          ['token', caller.token_id && <code>{caller.token_id}</code>],
          ['groups', caller.groups?.join(', ')],
          ['from', caller.address],
          ['run', target.run_id && <a href={'/runs/' + target.run_id}>{target.run_id}</a>],
          ['stage', target.stage],
          ['node', target.node],
          ['playbook', target.playbook && <a href={'/playbooks/' + encodeURIComponent(target.playbook)}>{target.playbook}</a>],
          ['cluster', target.cluster && <a href={'/clusters/' + encodeURIComponent(target.cluster)}>{target.cluster}</a>],
          ['objects', target.objects?.join(', ')],
          ['reason', target.reason],
          ['request', of.call && <code>{of.call}</code>],
          ['request id', of.request_id && <code>{of.request_id}</code>],
        ]}
      />
      <CommandLine args={['audit', ...(name ? ['--caller', name] : []), ...(of.operation ? ['--operation', of.operation] : ['--result', of.result])]} />
    </Panel>
  )
}

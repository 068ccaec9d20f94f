import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import type {Binding} from '../api/types'
import {provider} from '../data/status'
import {useAsked} from '../jump/asked'
import {Confirm} from '../ui/confirm'
import {Foreseen} from '../ui/foreseen'
import {Table} from '../ui/table'
import {scopeOf} from './rights'

const roles: [string, string][] = [
  ['viewer', 'sees everything'],
  ['operator', 'starts and controls runs'],
  ['approver', 'approves runs that others request'],
  ['author', 'applies playbooks, schedules and freezes'],
  ['admin', 'does everything, and grants access'],
  ['delegate', 'a program that acts on behalf of users'],
]

const kinds: [Kind, string][] = [
  ['user', 'A user'],
  ['group', 'All users of a group'],
  ['token', 'All tokens with a name'],
]

type Kind = 'user' | 'group' | 'token'

function whom(binding: Binding): string {
  if (binding.user) return 'user ' + binding.user
  return binding.group ? 'group ' + binding.group : 'tokens named ' + binding.token
}

interface Props {
  bindings: Binding[]
  again: () => void
  /** Called after a user gets a role, if there is no OpenID provider. That user needs a token to log in. */
  needsToken: (user: string) => void
}

/** Bindings lists who has which role. It shows only the bindings that the caller may grant. */
export function Bindings({bindings, again, needsToken}: Props): JSX.Element {
  const [binding, setBinding] = useState(false)
  const [removing, setRemoving] = useState<Binding>()
  useAsked(['bind'], () => setBinding(true))
  return (
    <section>
      <div class="title">
        <h2>Roles</h2>
        <button type="button" onClick={() => setBinding(true)}>
          Give a role…
        </button>
      </div>
      <Table
        label="Roles"
        rows={bindings}
        id={(one) => [one.id, whom(one), one.role, scopeOf(one)].join()}
        empty="Nobody has a role."
        columns={[
          {name: 'Who', cell: (one) => <b>{whom(one)}</b>},
          {name: 'Role', cell: (one) => one.role},
          {name: 'For', cell: scopeOf, grows: true},
          {name: 'Given by', cell: (one) => (one.id ? one.created_by : 'replicore.yaml'), wide: true},
          {
            name: 'Change',
            cell: (one) =>
              one.id && (
                <button type="button" class="plain" aria-label={`Take away the role ${one.role} from ${whom(one)}`} onClick={() => setRemoving(one)}>
                  Take away…
                </button>
              ),
            width: 100,
          },
        ]}
      />
      {removing && (
        <Confirm
          title="Take this role away?"
          facts={[
            ['from', <b>{whom(removing)}</b>],
            ['role', removing.role],
            ['for', scopeOf(removing)],
          ]}
          consequence={<Foreseen path={'/bindings/' + removing.id} />}
          action="Take away"
          danger
          reason="none"
          line={() => ['auth', 'unbind', removing.id]}
          send={async ({write}) => {
            try {
              await write('DELETE', '/bindings/' + removing.id)
            } finally {
              again()
            }
          }}
          close={() => setRemoving(undefined)}
        />
      )}
      {binding && <Bind again={again} needsToken={needsToken} close={() => setBinding(false)} />}
    </section>
  )
}

const patternsOf = (text: string): string[] => text.split(/[\s,]+/).filter(Boolean)

function Bind({again, needsToken, close}: Omit<Props, 'bindings'> & {close: () => void}): JSX.Element {
  const [kind, setKind] = useState<Kind>('user')
  const [name, setName] = useState('')
  const [role, setRole] = useState('viewer')
  const [clusters, setClusters] = useState('')
  const [playbooks, setPlaybooks] = useState('')
  const scope = {clusters: patternsOf(clusters), playbooks: patternsOf(playbooks)}
  const shown = {clusters: scope.clusters.length ? scope.clusters : ['*'], playbooks: scope.playbooks.length ? scope.playbooks : ['*']}
  return (
    <Confirm
      title="Give a role"
      facts={[['for', <b>{scopeOf(shown)}</b>]]}
      consequence={<Foreseen path="/bindings" body={{[kind]: name, role, ...shown}} />}
      action="Give"
      danger={role === 'admin'}
      reason="none"
      line={() => [
        ...['auth', 'bind', role, '--' + kind, name || 'NAME'],
        ...(scope.clusters.length ? ['--clusters', scope.clusters.join()] : []),
        ...(scope.playbooks.length ? ['--playbooks', scope.playbooks.join()] : []),
      ]}
      send={async ({write}) => {
        try {
          await write('POST', '/bindings', {[kind]: name, role, ...shown})
          if (kind === 'user' && !provider.value) needsToken(name)
        } finally {
          again()
        }
      }}
      close={close}
    >
      <label>
        To
        <select value={kind} onChange={(event) => setKind(event.currentTarget.value as Kind)}>
          {kinds.map(([value, text]) => (
            <option key={value} value={value}>
              {text}
            </option>
          ))}
        </select>
      </label>
      <label>
        Name
        <input required value={name} maxLength={200} onInput={(event) => setName(event.currentTarget.value.trim())} />
      </label>
      {!provider.value && kind !== 'token' && (
        <p class="warning">
          {kind === 'user'
            ? `There is no OpenID provider here, so ${name || 'the user'} also needs a token to log in.`
            : 'There is no OpenID provider here, and groups come only from a provider. Give the role to a user instead.'}
        </p>
      )}
      <label>
        Role
        <select value={role} onChange={(event) => setRole(event.currentTarget.value)}>
          {roles.map(([value, does]) => (
            <option key={value} value={value}>
              {value}: {does}
            </option>
          ))}
        </select>
      </label>
      <label>
        Clusters (* matches any characters)
        <input value={clusters} placeholder="all" onInput={(event) => setClusters(event.currentTarget.value)} />
      </label>
      <label>
        Playbooks
        <input value={playbooks} placeholder="all" onInput={(event) => setPlaybooks(event.currentTarget.value)} />
      </label>
    </Confirm>
  )
}

import type {JSX} from 'preact'
import {useMemo, useState} from 'preact/hooks'
import type {Binding, CreateTokenInputBody, Token} from '../api/types'
import {useAll} from '../data/all'
import {now} from '../data/clock'
import {namesOf} from '../data/runs'
import {query, setQuery} from '../router'
import {Confirm} from '../ui/confirm'
import {Foreseen} from '../ui/foreseen'
import {Mark} from '../ui/mark'
import {Problems} from '../ui/problems'
import {Table} from '../ui/table'
import {Ago, Time} from '../ui/time'
import {expiry, Lifetime} from './lifetime'
import {canMakeSecrets, newSecret, ShownOnce} from './secret'

type State = 'valid' | 'revoked' | 'used' | 'expired'

const shownAs: Record<State, string> = {valid: 'DONE', revoked: 'CANCELLED', used: 'SKIPPED', expired: 'SKIPPED'}

function stateOf(token: Token): State {
  if (token.revoked_ts) return 'revoked'
  if (token.kind === 'invite' ? token.guests?.length === token.uses : token.kind === 'enroll' && token.last_use_ts) return 'used'
  return Date.parse(token.expire_ts) > now.value ? 'valid' : 'expired'
}

/** bearerOf returns the node, user or program that owns a token. */
function bearerOf(token: Token): string | undefined {
  return token.cluster ? (token.node ?? 'new nodes') : (token.user ?? token.name)
}

function purposeOf(token: Token): string {
  if (token.kind === 'enroll') return 'enrolling in ' + token.cluster
  if (token.kind === 'invite') {
    const guests = token.guests?.map(({node}) => node) ?? []
    return `an invitation to ${token.cluster}, ${guests.length} of ${token.uses} used${guests.length ? ' by ' + namesOf(guests) : ''}`
  }
  return token.kind === 'session' ? 'a browser' : 'the API' + (token.user && token.name ? `, as ${token.name}` : '')
}

interface Props {
  bindings: Binding[]
  /** A user who was just given a role, and can log in only with a token. */
  newcomer: string | undefined
}

/** Tokens lists the stored tokens. It is shown only to users who may create tokens. */
export function Tokens({bindings, newcomer}: Props): JSX.Element {
  const tokens = useAll<Token>('/tokens')
  const everything = query.value.get('tokens') === 'all'
  const rows = (tokens.value.value ?? []).filter((token) => everything || stateOf(token) === 'valid').sort((a, b) => (a.created_ts < b.created_ts ? 1 : -1))
  const [revoking, setRevoking] = useState<Token>()
  const [creating, setCreating] = useState<{user: string}>()
  const lacksToken = newcomer && tokens.value.value?.every((token) => token.user !== newcomer || stateOf(token) !== 'valid')
  const [made, setMade] = useState<Made>()
  return (
    <section>
      <div class="title">
        <h2>Tokens</h2>
        <div class="filter">
          <label>
            show
            <select value={everything ? 'all' : ''} onChange={(event) => setQuery({tokens: event.currentTarget.value})}>
              <option value="">valid ones</option>
              <option value="all">all</option>
            </select>
          </label>
          {canMakeSecrets && (
            <button type="button" onClick={() => setCreating({user: ''})}>
              Create a token…
            </button>
          )}
        </div>
      </div>
      {lacksToken && (
        <p class="warning" role="status">
          {newcomer} has a role now, but cannot log in without a token.{' '}
          {canMakeSecrets && (
            <button type="button" ref={reveal} onClick={() => setCreating({user: newcomer})}>
              Create a token for {newcomer}…
            </button>
          )}
        </p>
      )}
      <Problems of={[tokens]} />
      {tokens.value.value && (
        <Table
          label="Tokens, newest first"
          rows={rows}
          id={(token) => token.id}
          empty="There are no tokens, apart from any in replicore.yaml."
          columns={[
            {name: 'State', cell: (token) => <Mark like={shownAs[stateOf(token)]}>{stateOf(token)}</Mark>, width: 100},
            {name: 'Owner', cell: (token) => <b>{bearerOf(token)}</b>},
            {name: 'For', cell: purposeOf, grows: true},
            {
              name: 'Created',
              cell: (token) => (
                <>
                  <Ago ts={token.created_ts} />
                  {token.created_by && ` by ${token.created_by}`}
                </>
              ),
              wide: true,
            },
            {name: 'Last used', cell: (token) => <Ago ts={token.last_use_ts} />, when: true},
            {name: 'Expires', cell: (token) => <Ago ts={token.expire_ts} />, when: true},
            {
              name: 'Change',
              cell: (token) =>
                stateOf(token) === 'valid' && (
                  <button type="button" class="plain" aria-label={`Revoke token ${token.id}`} onClick={() => setRevoking(token)}>
                    Revoke…
                  </button>
                ),
              width: 80,
            },
          ]}
        />
      )}
      {revoking && (
        <Confirm
          title="Revoke this token?"
          facts={[
            ['token', <code>{revoking.id}</code>],
            ['owner', <b>{bearerOf(revoking)}</b>],
            ['for', purposeOf(revoking)],
            ['last used', revoking.last_use_ts ? <Ago ts={revoking.last_use_ts} /> : 'never'],
          ]}
          consequence={<Foreseen path={'/tokens/' + revoking.id} />}
          action="Revoke"
          danger
          reason="none"
          line={() => ['auth', 'token', 'revoke', revoking.id]}
          send={async ({write}) => {
            try {
              await write('DELETE', '/tokens/' + revoking.id)
            } finally {
              tokens.again()
            }
          }}
          close={() => setRevoking(undefined)}
        />
      )}
      {creating && (
        <Create
          owner={creating.user}
          made={(made) => {
            setMade(made)
            tokens.again()
          }}
          close={() => setCreating(undefined)}
        />
      )}
      {made && (
        <ShownOnce title={`Token of ${made.user || made.name}`} text={made.text} close={() => setMade(undefined)}>
          <p>
            It is valid until <Time ts={made.expire} />. replictl takes it from <code>RCTL_TOKEN</code>.
          </p>
          {!hasRole(made, bindings) && (
            <p class="warning">No role is bound to {made.user ? 'this user' : 'tokens of this name'} yet. The token allows nothing until you give a role.</p>
          )}
        </ShownOnce>
      )}
    </section>
  )
}

const reveal = (element: HTMLElement | null): void => void element?.scrollIntoView({block: 'nearest'})

interface Made {
  text: string
  name: string
  user: string
  expire: string
}

/** hasRole reports whether a binding names the token or its user. It ignores groups, which are known only after a login. */
function hasRole({name, user}: Made, bindings: Binding[]): boolean {
  return bindings.some((binding) => (user ? binding.user === user : binding.token === name))
}

function Create({owner, made, close}: {owner: string; made: (made: Made) => void; close: () => void}): JSX.Element {
  const opened = useMemo(Date.now, [])
  const secret = useMemo(newSecret, [])
  const [name, setName] = useState(owner)
  const [user, setUser] = useState(owner)
  const [days, setDays] = useState(90)
  return (
    <Confirm
      title="Create a token"
      facts={[]}
      consequence={<Foreseen path="/tokens" body={{name, user}} />}
      action="Create"
      reason="none"
      line={() => ['auth', 'token', 'create', name || 'NAME', ...(user ? ['--user', user] : []), '--ttl', `${24 * days}h`]}
      send={async ({write}) => {
        const {text, hash} = await secret
        const expire = expiry(opened, 24 * days)
        await write('POST', '/tokens', {name, user: user || undefined, hash, expire_ts: expire} satisfies CreateTokenInputBody)
        made({text, name, user, expire})
      }}
      close={close}
    >
      <label>
        Name, such as the program that will use the token
        <input required value={name} maxLength={200} onInput={(event) => setName(event.currentTarget.value.trim())} />
      </label>
      <label>
        User who owns the token
        <input value={user} maxLength={200} placeholder="none: the token is for a program" onInput={(event) => setUser(event.currentTarget.value.trim())} />
      </label>
      <Lifetime value={24 * days} choices={[24, 24 * 30, 24 * 90, 24 * 365]} set={(hours) => setDays(hours / 24)} />
    </Confirm>
  )
}

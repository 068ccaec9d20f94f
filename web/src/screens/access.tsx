import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import {Bindings} from '../access/bindings'
import {readHeld, Rights, type Held} from '../access/rights'
import {Tokens} from '../access/tokens'
import {nameOf} from '../api/access'
import type {Binding, List, Who} from '../api/types'
import {read} from '../api/client'
import {useLoaded} from '../data/load'
import {CommandLine} from '../ui/command_line'
import {Facts} from '../ui/facts'
import {Problems} from '../ui/problems'

interface Self {
  who: Who
  held: Held[]
}

async function readSelf(): Promise<Self> {
  const who = await read<Who & {bindings: Binding[]}>('/whoami')
  return {who, held: await readHeld(who.bindings)}
}

export function Access(): JSX.Element {
  const self = useLoaded('self', readSelf, 10_000)
  const grants = self.value.value?.held.find((one) => one.permission === 'grant')
  return (
    <>
      <h1>Access</h1>
      <Problems of={[self]} />
      {self.value.value && (
        <section class="card">
          <h2>You</h2>
          <You {...self.value.value} />
        </section>
      )}
      {grants && (grants.everywhere || grants.by.length > 0) && <Others tokens={grants.everywhere} />}
    </>
  )
}

function You({who, held}: Self): JSX.Element {
  return (
    <>
      <Facts
        of={[
          ['name', <b>{nameOf(who)}</b>],
          ['login method', who.how],
          ['groups', who.groups?.join(', ')],
          ['from', who.address],
        ]}
      />
      <Rights who={who} held={held} />
      <CommandLine args={['auth', 'whoami']} />
    </>
  )
}

/** Others shows who else has access. It lists tokens only if the caller may grant roles for all clusters and playbooks. */
function Others({tokens}: {tokens: boolean}): JSX.Element {
  const bindings = useLoaded('bindings', () => read<List<Binding>>('/bindings'), 10_000)
  const [newcomer, setNewcomer] = useState<string>()
  const items = bindings.value.value?.items
  return (
    <>
      <Problems of={[bindings]} />
      {items && <Bindings bindings={items} again={bindings.again} needsToken={setNewcomer} />}
      {tokens ? (
        <Tokens bindings={items ?? []} newcomer={newcomer} />
      ) : (
        newcomer && (
          <p class="warning" role="status">
            {newcomer} has a role now, and needs a token to log in. An admin of all clusters and playbooks can create one.
          </p>
        )
      )}
    </>
  )
}

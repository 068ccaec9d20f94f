import type {JSX} from 'preact'
import {nameOf} from '../api/access'
import type {CanAnswer} from '../api/types'
import {useLoaded} from '../data/load'
import {askRight, useMaySomewhere, type Right} from '../data/rights'
import {caller} from '../data/status'
import {CommandLine} from '../ui/command_line'

const whom = ({ask}: CanAnswer): string => ask?.join(' or ') ?? 'an admin'

/** Missing explains why buttons are hidden. It names the role that the user lacks, and who can grant it. */
export function Missing({to, ...right}: Right & {to: string}): JSX.Element | null {
  const may = useMaySomewhere(right)
  const answer = useLoaded(`missing ${may} ${JSON.stringify(right)}`, async () => (may === false ? askRight(right) : undefined), 0).value.value
  if (!answer || answer.allowed) return null
  return (
    <p class="soft missing">
      To {to}, you need the <a href="/access">role</a> {answer.roles[0]}
      {right.cluster && ` for ${right.cluster}`}. Ask {whom(answer)}.
    </p>
  )
}

/** NoRole replaces the screen for a user without any read permission. It disappears when the user gets a role. */
export function NoRole(): JSX.Element {
  const answer = useLoaded('no role', () => askRight({permission: 'read'}), 0).value.value
  const who = caller.value
  return (
    <section class="login card">
      <h1>You have no role yet</h1>
      <p>
        You are logged in{who && <> as <b>{nameOf(who)}</b></>}, but may not see anything. Ask {answer ? whom(answer) : 'an admin'} for the role viewer, or operator to start
        runs. They can give it on the Access screen, or with:
      </p>
      {who && <CommandLine args={['auth', 'bind', 'viewer', who.kind === 'token' ? '--token' : '--user', who.name]} />}
    </section>
  )
}

import type {JSX} from 'preact'
import {useEffect, useRef} from 'preact/hooks'
import {loggedOut, logOut} from './api/client'
import {utc} from './data/clock'
import {staleness} from './data/freshness'
import {useMaySomewhere} from './data/rights'
import {caller, isIn, login, status, unreachableSince} from './data/status'
import {theme, themes} from './data/theme'
import {path} from './router'
import {screenFor, screens} from './screens'
import {span, Time} from './ui/time'

/** Header shows the navigation, and whether the data on the screen is current. */
export function Header({help, jump}: {help: () => void; jump: () => void}): JSX.Element {
  return (
    <>
      <header>
        <a class="home" href="/">
          <img src="/assets/icon.svg" alt="" width="16" height="16" /> Replicante
        </a>
        {isIn.value ? <Screens /> : <nav />}
        {isIn.value && (
          <button type="button" class="to-jump" aria-keyshortcuts="/ Control+K" onClick={jump}>
            Jump to… <kbd aria-hidden="true">/</kbd>
          </button>
        )}
        {isIn.value && <Freshness />}
        <Settings help={help} />
      </header>
      <Trouble />
    </>
  )
}

/** fade is the width of the navigation's faded end, in pixels. */
const fade = 32

/** Screens links to the screens that the caller may use. If the links overflow, it scrolls the current link into view, and the first link stays. */
function Screens(): JSX.Element {
  const here = screenFor(path.value)?.screen
  const isRefused: Record<string, boolean> = {start: useMaySomewhere({permission: 'start'}) === false, audit: useMaySomewhere({permission: 'audit'}) === false}
  const nav = useRef<HTMLElement>(null)
  useEffect(() => {
    const current = nav.current?.querySelector<HTMLElement>('[aria-current]')
    if (!current) return
    const [left, room] = [current.offsetLeft - nav.current!.offsetLeft, nav.current!.clientWidth - current.offsetWidth]
    nav.current!.scrollLeft = current === nav.current!.firstElementChild || left < room - fade ? 0 : left - room / 2
  }, [here])
  return (
    <nav aria-label="Screens" ref={nav}>
      {screens
        .filter((screen) => screen.listed && !isRefused[screen.needs ?? ''])
        .map((screen) => (
          <a key={screen.path} href={screen.path} aria-current={screen === here ? 'page' : here?.path.startsWith(screen.path + '/') ? 'true' : undefined}>
            {screen.title}
          </a>
        ))}
      <a href="/docs/">Docs</a>
    </nav>
  )
}

/** Freshness shows "live", "reconnecting", or the age of stale data. */
function Freshness(): JSX.Element {
  const age = staleness.value
  const trouble = unreachableSince.value ? 'reconnecting' : age ? span(age) + ' old' : ''
  return (
    <p class={trouble ? 'freshness bad' : 'freshness good'} title="Whether the data on this screen is current">
      {trouble || 'live'}
    </p>
  )
}

/** Trouble shows a banner if the server is unreachable, the store is down, or there is no leader. */
function Trouble(): JSX.Element | null {
  const away = status.value?.store_unavailable
  if (unreachableSince.value)
    return (
      <p class="trouble" role="status">
        Reconnecting: {location.host} has not answered since <Time ts={unreachableSince.value} />. The screen shows the data from that time. If no other replicore process is running, all runs wait until one is back.
      </p>
    )
  if (!isIn.value) return null
  if (away)
    return (
      <p class="trouble" role="status">
        The store has not answered since <Time ts={away.since} />. Runs wait, and continue by themselves once the store is back.
      </p>
    )
  if (status.value && !status.value.leader)
    return (
      <p class="trouble" role="status">
        There is no leader at the moment. Runs wait, and continue by themselves once a leader is elected.
      </p>
    )
  return null
}

function Settings({help}: {help: () => void}): JSX.Element {
  const out = async (): Promise<void> => {
    await logOut()
    loggedOut.value = true
    login.value = 'out'
    location.assign('/')
  }
  return (
    <details class="settings" onFocusOut={(event) => event.currentTarget.contains(event.relatedTarget as Node) || (event.currentTarget.open = false)}>
      <summary>{(isIn.value && caller.value?.name) || 'Settings'}</summary>
      <div>
        <label>
          Times
          <select value={utc.value ? 'utc' : 'local'} onChange={(event) => (utc.value = event.currentTarget.value === 'utc')}>
            <option value="local">in local time</option>
            <option value="utc">in UTC</option>
          </select>
        </label>
        <label>
          Colours
          <select value={theme.value} onChange={(event) => (theme.value = event.currentTarget.value)}>
            {themes.map(([scheme, name]) => (
              <option key={scheme} value={scheme}>
                {name}
              </option>
            ))}
          </select>
        </label>
        <button type="button" onClick={help}>
          Keys <kbd>?</kbd>
        </button>
        {isIn.value && caller.value?.kind !== 'anonymous' && (
          <button type="button" onClick={() => void out()}>
            Log out
          </button>
        )}
        {status.value && (
          <p class="soft">
            This page comes from the replicore process {status.value.replica}, version {status.value.version}. {status.value.leader ? `${status.value.leader.name} leads in term ${status.value.leader.term}.` : 'There is no leader.'}
          </p>
        )}
      </div>
    </details>
  )
}

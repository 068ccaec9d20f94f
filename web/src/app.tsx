import {useSignal} from '@preact/signals'
import type {JSX} from 'preact'
import {useEffect, useLayoutEffect, useRef} from 'preact/hooks'
import {NoRole} from './access/missing'
import {errors, watchErrors} from './data/errors'
import {useMaySomewhere} from './data/rights'
import {Header} from './header'
import {LinkForOther, Login} from './login'
import {isIn, login, unreachableSince} from './data/status'
import {Jump, jumped} from './jump/jump'
import {path, visits} from './router'
import {screenFor} from './screens'
import {Dialog} from './ui/dialog'
import {keys, listenToKeys} from './ui/keys'
import {Notice} from './ui/notice'
import {subject} from './ui/title'

export function App(): JSX.Element {
  const helps = useSignal(false)
  const jumps = useSignal(false)
  const help = (): void => void (helps.value = true)
  const jump = (): void => void (jumps.value = isIn.peek())
  useLayoutEffect(() => listenToKeys(help, jump), [])
  const found = screenFor(path.value)
  const title = isIn.value ? [subject.value || Object.values(found?.named ?? {}).join(' '), found?.screen.title ?? 'Not found'] : []
  useEffect(() => (isIn.value ? watchErrors() : undefined), [isIn.value])
  useEffect(() => {
    document.title = (errors.value ? `(${errors.value.toLocaleString('en')}) ` : '') + [...title, 'Replicante Playbooks'].filter(Boolean).join(' – ')
  }, [title.join(), errors.value])
  const main = useRef<HTMLElement>(null)
  useLayoutEffect(() => {
    if (visits.value > 0 && !main.current!.contains(document.activeElement)) main.current!.focus({preventScroll: true})
  }, [visits.value])
  return (
    <>
      <a class="skip" href="#main">
        Skip to the content
      </a>
      <Header help={help} jump={jump} />
      {isIn.value && <LinkForOther />}
      <main id="main" tabIndex={-1} ref={main}>
        {isIn.value ? <Shown /> : login.value ? <Login /> : unreachableSince.value && <p class="empty">There is nothing to show until the server answers.</p>}
      </main>
      <Notice />
      {jumps.value && <Jump help={help} close={() => (jumps.value = false)} />}
      {helps.value && (
        <Dialog title="Keys" close={() => (helps.value = false)}>
          <dl class="facts">
            {keys.map(([key, does]) => (
              <div key={key}>
                <dt>
                  <kbd>{key}</kbd>
                </dt>
                <dd>{does}</dd>
              </div>
            ))}
          </dl>
          <div class="buttons">
            <button autofocus onClick={() => (helps.value = false)}>
              Close
            </button>
          </div>
        </Dialog>
      )}
    </>
  )
}

/** Shown renders the screen that matches the current URL. */
function Shown(): JSX.Element {
  const found = screenFor(path.value)
  const reads = useMaySomewhere({permission: 'read'}, 5000)
  if (!found) return <p>There is nothing at {path.value}.</p>
  return reads === false && found.screen.path !== '/access' ? <NoRole /> : <found.screen.view key={path.value + ' ' + jumped.value} named={found.named} />
}

import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import {nameOf} from './api/access'
import {logIn, problemFrom} from './api/client'
import {begin, caller, linkCode, provider, refused} from './data/status'

/** LinkForOther appears when a logged-in user opens a login link. It asks whether to use the link or keep the current login. */
export function LinkForOther(): JSX.Element | null {
  const [problem, setProblem] = useState('')
  if (!linkCode.value) return null
  const enter = async (): Promise<void> => {
    try {
      await logIn({code: linkCode.value})
      location.reload()
    } catch (error) {
      setProblem(problemFrom(error).message)
    }
  }
  return (
    <p class="trouble" role="status">
      You are logged in{caller.value && ` as ${nameOf(caller.value)}`}. The link that you opened logs you in again, perhaps as somebody else.{' '}
      <button type="button" onClick={() => void enter()}>
        Log in with the link
      </button>{' '}
      <button type="button" onClick={() => (linkCode.value = '')}>
        Stay
      </button>{' '}
      {problem && <span class="problem">{problem}</span>}
    </p>
  )
}

/** Login shows the login form. */
export function Login(): JSX.Element {
  const [token, setToken] = useState('')
  const [problem, setProblem] = useState(refused.value)
  const enter = async (by: {token: string} | {code: string}): Promise<void> => {
    try {
      await logIn(by)
      await begin()
    } catch (error) {
      setProblem(problemFrom(error).message)
    }
  }
  return (
    <section class="login card">
      <h1>Log in</h1>
      {linkCode.value && (
        <p>
          This link logs you in to {location.host}.{' '}
          <button
            class="main"
            onClick={() => {
              const code = linkCode.value
              linkCode.value = ''
              void enter({code})
            }}
          >
            Log in
          </button>
        </p>
      )}
      {provider.value && (
        <p>
          <a class="button main" href={'/login?next=' + encodeURIComponent(location.pathname + location.search)}>
            Log in with your account
          </a>
        </p>
      )}
      <form
        onSubmit={(event) => {
          event.preventDefault()
          void enter({token: token.trim()})
        }}
      >
        <label>
          {provider.value ? 'Or with a token' : 'Token'}
          <input type="password" autocomplete="off" required value={token} onInput={(event) => setToken(event.currentTarget.value)} />
        </label>
        <button class={provider.value ? undefined : 'main'}>Log in with the token</button>
      </form>
      {problem && (
        <p class="problem" role="alert">
          {problem}
        </p>
      )}
      <p class="soft">
        If you use <code>replictl</code>, this command prints a link that logs you in: <code>replictl page</code>
      </p>
    </section>
  )
}

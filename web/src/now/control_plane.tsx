import type {JSX} from 'preact'
import {read} from '../api/client'
import type {PlaneFindings} from '../api/types'
import {useLoaded} from '../data/load'
import {Banner} from '../ui/banner'
import {Message} from '../ui/message'
import {Ago} from '../ui/time'

/** ControlPlane lists the errors and warnings of replictl doctor that are not about a cluster. It renders nothing if there are none. */
export function ControlPlane(): JSX.Element | null {
  const {value, problem} = useLoaded('control plane', () => read<PlaneFindings>('/checkup/control-plane'), 10_000)
  const findings = value.value?.findings?.filter(({severity}) => severity !== 'note') ?? []
  const unchecked = problem.value?.status ? problem.value.message : '' // the header reports a server that does not answer
  if (findings.length === 0 && !unchecked) return null
  return (
    <section id="control-plane">
      <h2>
        The control plane {value.value && <span class="soft">checked <Ago ts={value.value.ts} /></span>}
      </h2>
      {unchecked && <p class="soft">It cannot be checked now: {unchecked}</p>}
      <div class="cluster-findings">
        {findings.map(({code, severity, message, advice, count, cases}) => {
          const lines = cases.map((one) => [[one.name, one.detail].filter(Boolean).join(': '), one.advice !== advice && one.advice].filter(Boolean).join(' → '))
          const cause = [...lines, count > cases.length ? `and ${count - cases.length} more` : ''].filter(Boolean)
          return (
            <Banner key={code} like={severity.toUpperCase()}>
              <span class="since soft" title={code}>{severity}</span>
              <Message of={{explanation: {headline: message, cause, advice}}} />
            </Banner>
          )
        })}
      </div>
    </section>
  )
}

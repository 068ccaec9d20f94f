import type {JSX} from 'preact'
import type {ClusterFinding, Condition} from '../api/types'
import type {Loaded} from '../data/load'
import {count, namesOf} from '../data/runs'
import {Banner} from '../ui/banner'
import {Mark} from '../ui/mark'
import {Message} from '../ui/message'
import {Time} from '../ui/time'
import {gravest, lookOf, problemsOf, summaryOf} from './condition'

/** Worst shows the summary of the worst problem, if there is any. */
export function Worst({of}: {of: ClusterFinding[]}): JSX.Element | null {
  return of[0] ? <Mark like={lookOf(gravest(of)!)}>{summaryOf(of)}</Mark> : null
}

const shownProblems = 4

/** Findings explains the worst problems. Further problems, the findings that they explain, and the notes are folded. */
export function Findings({of}: {of: ClusterFinding[]}): JSX.Element | null {
  if (of.length === 0) return null
  const problems = problemsOf({findings: of})
  const folded = (some: ClusterFinding[], noun: string) =>
    some.length > 0 && (
      <details>
        <summary>
          {count(some.length, noun)}: {[...new Set(some.map(({summary}) => summary))].join(', ')}
        </summary>
        {some.map(explained)}
      </details>
    )
  return (
    <div class="cluster-findings">
      {problems.slice(0, shownProblems).map(explained)}
      {folded(problems.slice(shownProblems), 'more problem')}
      {folded(of.filter((one) => one.severity !== 'note' && !problems.includes(one)), 'consequence')}
      {folded(of.filter(({severity}) => severity === 'note'), 'note')}
    </div>
  )
}

function explained(finding: ClusterFinding): JSX.Element {
  return (
    <Banner like={lookOf(finding)}>
      <span class="since soft" title={finding.code}>
        {finding.severity} since <Time ts={finding.since} />
      </span>
      <Message of={{explanation: finding.explanation ?? {headline: finding.summary ?? finding.code}}} />
    </Banner>
  )
}

/** ClusterCondition shows all findings of a cluster, and what is unknown about it. */
export function ClusterCondition({of: {value, problem}}: {of: Loaded<Condition | undefined>}): JSX.Element | null {
  if (!value.value && !problem.value) return null
  const {findings = [], excused, unchecked, writes_excused, writes_unknown} = value.value ?? {}
  const remarks = [
    problem.value ? `The current condition is unknown: ${problem.value.message}.` : findings.length === 0 && 'No findings.',
    excused && `Not healthy during a run or a hold, or only for a moment so far: ${namesOf(excused)}.`,
    unchecked && `Settings are not checked on ${count(unchecked, 'node')}.`,
    writes_excused && 'Writes are paused for now. That is no finding if it was announced, or in the first seconds.',
    writes_unknown && 'It is unknown whether all shards take writes.',
  ].filter(Boolean)
  return (
    <section class="condition" aria-label="Condition">
      <Findings of={findings} />
      {remarks.length > 0 && <p class="soft">{remarks.join(' ')}</p>}
    </section>
  )
}

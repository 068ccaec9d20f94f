import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import type {FleetFindings} from '../api/types'
import {harmOf, lookOf} from '../clusters/condition'
import {pathOf} from '../clusters/links'
import {count} from '../data/runs'
import {Banner} from '../ui/banner'
import {Message} from '../ui/message'
import {Lasting} from '../ui/time'
import {More} from './part'

/** shown is how many findings there are until the user asks for all, so that the runs stay within reach. */
const shown = 5

/** Wrong lists the errors and warnings of all clusters, in the order of the tiles. The server has explained them. */
export function Wrong({of: {items, errors, warnings}}: {of: FleetFindings}): JSX.Element {
  const [all, setAll] = useState(false)
  const sorted = items.toSorted((a, b) => harmOf([a]) - harmOf([b]))
  const unlisted = errors + warnings - items.length
  return (
    <section id="wrong">
      <h2>
        What is wrong <span class="soft">{[errors && count(errors, 'error'), warnings && count(warnings, 'warning')].filter(Boolean).join(', ')}</span>
      </h2>
      {items.length === 0 && <p class="card empty">No cluster has an error or a warning.</p>}
      {items.length > 0 && (
        <div class="cluster-findings">
          {(all ? sorted : sorted.slice(0, shown)).map((finding, i) => (
            <Banner key={finding.cluster + ' ' + (finding.id ?? i)} like={lookOf(finding)}>
              <span class="since soft" title={finding.code}>
                {finding.severity} for <Lasting from={finding.since} to={undefined} rough />
              </span>
              <a class="cluster" href={pathOf(finding.cluster)}>{finding.cluster}</a>
              <Message of={finding} />
            </Banner>
          ))}
        </div>
      )}
      {all && unlisted > 0 && (
        <p class="soft">
          For the other {unlisted.toLocaleString('en')}, see <a class="in-text" href="/clusters">the list of clusters</a>.
        </p>
      )}
      {items.length > shown && <More all={all} of={items.length} set={setAll} label={unlisted > 0 ? 'Show the worst' : undefined} />}
    </section>
  )
}

import type {JSX} from 'preact'
import {useState} from 'preact/hooks'
import type {HistoryLine} from '../api/types'
import {Days, placeOf} from '../clusters/history'
import {usePages} from '../data/pages'
import {Problems} from '../ui/problems'
import {More} from './part'
import {mostSevere} from './picture'

/** shown is how many lines there are until the user asks for all. */
const shown = 8

/** SinceYesterday lists what has happened in all clusters in the last 24 hours. It leaves out what still lasts, which the other parts show. */
export function SinceYesterday(): JSX.Element {
  const [all, setAll] = useState(false)
  const {rows, newest, older, newer, problem} = usePages<HistoryLine>('/history/lines', {since: '24h', past: 'true', limit: 100}, placeOf, 15_000)
  const isWhole = all || (rows?.length ?? 0) <= shown
  return (
    <section class="cluster-history happened">
      <h2>
        Since yesterday {Boolean(rows?.length) && <span class="soft">{!isWhole && `${shown} of `}{older && 'the newest '}{rows!.length.toLocaleString('en')}</span>}
      </h2>
      {newest.problem.value && <Problems of={[newest]} />}
      {newer && <button type="button" onClick={newer}>Newer entries</button>}
      {rows && <Days of={isWhole ? rows : mostSevere(rows, shown)} heading="h3" />}
      {rows?.length === 0 && !older && <p class="card empty">Nothing else has happened in the last 24 hours.</p>}
      {isWhole && older && <button type="button" onClick={() => void older()}>Older entries</button>}
      {problem && <p class="problem">{problem}</p>}
      {rows && rows.length > shown && <More all={all} of={rows.length} set={setAll} />}
    </section>
  )
}

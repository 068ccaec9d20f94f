import type {JSX} from 'preact'
import {read} from '../api/client'
import type {Run} from '../api/types'
import {useLoaded} from '../data/load'

const runID = /(?<=\b[Rr]un )([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})\b/

/** LinkedText shows text from the server, and turns each run ID into a link. The link's label is the name of the run's playbook. */
export function LinkedText({text}: {text: string | undefined}): JSX.Element {
  return <>{text?.split(runID).map((part, i) => (i % 2 ? <NamedRun key={part + i} id={part} /> : part))}</>
}

const maxNames = 2000
const names = new Map<string, Promise<string>>()

/** knowRuns caches the names of runs that a screen has already loaded, which avoids a request for each name. */
export function knowRuns(runs: Run[]): void {
  for (const run of runs) if (!names.has(run.id)) remember(run.id, Promise.resolve(run.playbook.name))
}

function remember(id: string, name: Promise<string>): Promise<string> {
  if (names.size >= maxNames) names.delete(names.keys().next().value!)
  names.set(id, name)
  name.catch(() => names.delete(id))
  return name
}

/** NamedRun links to a run. It shows a shortened ID while the name is unknown, for example if the user may not read that run. */
function NamedRun({id}: {id: string}): JSX.Element {
  const name = useLoaded('name of ' + id, () => names.get(id) ?? remember(id, read<Run>('/runs/' + id).then((run) => run.playbook.name)), 0)
  return (
    <a class="in-text" href={'/runs/' + id} title={id}>
      {name.value.value ?? id.slice(0, 13)}
    </a>
  )
}

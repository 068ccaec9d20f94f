import type {JSX} from 'preact'
import {useEffect, useMemo} from 'preact/hooks'
import {downloadPath} from '../api/output'
import type {Action} from '../api/types'
import {Feed, NodeOutput} from './feed'
import {matchesOf, Tools, Trouble, useSettings, Viewer} from './viewer'

/** AttemptOutput streams the output of one attempt. If streaming fails, it shows the tail that is stored with the run. */
export function AttemptOutput({run, node, action}: {run: string; node: string; action: Action}): JSX.Element {
  const output = useMemo(() => new NodeOutput(false), [action.id])
  const feed = useMemo(() => new Feed({run, nodes: [node], action: action.id}, [output]), [output])
  const runs = !action.finish_ts
  useEffect(() => feed.start(runs), [feed, runs])
  const failed = feed.problem.value && !feed.begun.value
  const stored = useMemo(() => storedOutput(action), [action.stdout_tail, action.stderr_tail])
  const shown = failed ? stored : output
  const settings = useSettings()
  void output.changes.value
  return (
    <div class="output-attempt">
      <Tools settings={settings} matches={matchesOf(shown, settings.pattern)}>
        <a href={downloadPath(run, node, action.id)} download>
          Download
        </a>
      </Tools>
      <Trouble of={feed} />
      <Viewer
        label={`Output of ${action.stage} / ${action.step}, attempt ${action.attempt}`}
        output={shown}
        settings={settings}
        empty={failed ? 'The run has stored no output.' : output.ended ? 'It printed nothing.' : runs && feed.begun.value ? 'It has printed nothing yet.' : 'Reading…'}
      />
    </div>
  )
}

function storedOutput({stdout_tail = '', stderr_tail = ''}: Action): NodeOutput {
  const output = new NodeOutput(false)
  if (stdout_tail || stderr_tail) output.warning = 'Showing the stored output, which is the last 4 KiB of each stream.'
  output.log.append('stdout', stdout_tail)
  output.log.endLine()
  output.log.append('stderr', stderr_tail)
  return output
}

import type {ComponentChildren, JSX} from 'preact'
import {useLayoutEffect, useMemo, useRef, useState} from 'preact/hooks'
import {shouldReconnect, type Feed, type NodeOutput} from './feed'
import {matchesIn, patternOf, piecesOf, type Block} from './log'

/** About this many matches are highlighted before and after the current match. */
const marked = 500

/** Settings say how one or several outputs are shown. */
export interface Settings {
  search: string
  pattern: RegExp | undefined
  /** The index of the current match, counted from 0 across all outputs. */
  match: number
  follow: boolean
  wrap: boolean
  change: (changes: Partial<Pick<Settings, 'search' | 'match' | 'follow' | 'wrap'>>) => void
}

export function useSettings(): Settings {
  const [chosen, set] = useState({search: '', match: 0, follow: true, wrap: true})
  const pattern = useMemo(() => patternOf(chosen.search), [chosen.search])
  return {...chosen, pattern, change: (changes) => set((before) => ({...before, ...changes}))}
}

/** matchesOf counts the matches in an output. The calling component renders again when the output changes. */
export function matchesOf(output: NodeOutput, pattern: RegExp | undefined): number {
  if (!pattern) return 0
  void output.changes.value
  return output.log.blocks.reduce((sum, block) => sum + matchesIn(block, pattern), 0)
}

/** Tools shows the search field and the options for one or more outputs. matches is the total across those outputs. */
export function Tools({settings, matches, children}: {settings: Settings; matches: number; children?: ComponentChildren}): JSX.Element {
  const {search, match, follow, wrap, change} = settings
  const step = (by: number): void => change({match: matches && (Math.min(match, matches) + by + matches) % matches, follow: false})
  return (
    <div class="output-tools">
      <div class="output-search">
        <input
          type="search"
          aria-label="Search the output"
          placeholder="Search"
          value={search}
          maxLength={200}
          onInput={({currentTarget: {value}}) => change({search: value, match: 0, follow: follow && !value})}
          onKeyDown={(event) => {
            if (event.key === 'Enter') step(event.shiftKey ? -1 : 1)
            if (event.key === 'Escape' && search) {
              event.stopPropagation() // the panel stays open
              change({search: ''})
            }
          }}
        />
        <span class="soft" role="status">
          {search && (matches ? `${Math.min(match + 1, matches).toLocaleString('en')} of ${matches.toLocaleString('en')}` : 'no match')}
        </span>
        {matches > 0 &&
          [-1, 1].map((by) => (
            <button key={by} type="button" class="plain" aria-label={by < 0 ? 'Previous match' : 'Next match'} onClick={() => step(by)}>
              {by < 0 ? '↑' : '↓'}
            </button>
          ))}
      </div>
      <label class="check">
        <input type="checkbox" checked={follow} onChange={() => change({follow: !follow})} />
        Follow
      </label>
      <label class="check">
        <input type="checkbox" checked={wrap} onChange={() => change({wrap: !wrap})} />
        Wrap
      </label>
      {children}
    </div>
  )
}

/** Trouble says why a feed reads nothing. */
export function Trouble({of}: {of: Feed}): JSX.Element | null {
  const problem = of.problem.value
  if (!problem) return null
  return <p class="warning">{shouldReconnect(problem) ? `The output is interrupted: ${problem.message}. Connecting again…` : `There is no live output: ${problem.message}.`}</p>
}

interface Props {
  label: string
  output: NodeOutput
  settings: Settings
  /** How many matches the outputs before this one have. */
  before?: number
  /** The placeholder to show while there is no output. */
  empty: string
}

/** Viewer shows output as plain text. It does not interpret HTML or terminal codes. */
export function Viewer({label, output, settings: {pattern, match, follow, wrap, change}, before = 0, empty}: Props): JSX.Element {
  const changes = output.changes.value
  const box = useRef<HTMLDivElement>(null)
  const top = useRef(0)
  const sought = useRef('')
  useLayoutEffect(() => {
    if (follow) box.current!.scrollTop = box.current!.scrollHeight
    top.current = box.current!.scrollTop
  }, [changes, follow, wrap])
  useLayoutEffect(() => {
    const present = box.current!.querySelector('mark.present')
    const wanted = present ? `${pattern} ${match} ${wrap}` : ''
    if (wanted !== sought.current && !follow) present?.scrollIntoView({block: 'nearest', inline: 'nearest'})
    sought.current = wanted
  })
  const scrolled = (): void => {
    const {scrollTop, scrollHeight, clientHeight} = box.current!
    if (follow && scrollTop < top.current && scrollHeight - scrollTop - clientHeight > 20) change({follow: false})
    top.current = scrollTop
  }
  const {blocks, cut} = output.log
  let first = before
  return (
    <>
      {output.warning && <p class="warning output-warning">{output.warning}</p>}
      <div ref={box} class={wrap ? 'output wrap' : 'output'} role="log" aria-live="off" aria-label={label} tabIndex={0} onScroll={scrolled}>
        {cut && <p class="remark">Earlier lines are in the download.</p>}
        {blocks.length === 0 && !output.warning && <p class="remark">{empty}</p>}
        {blocks.map((block, i) => {
          const matches = matchesIn(block, pattern)
          const present = match - first
          first += matches
          const near = matches > 0 && present > -marked && present < matches + marked
          const has = present >= 0 && present < matches
          return <Lines key={block.id} block={block} pattern={near ? pattern : undefined} present={has ? present : -1} lazy={!has && i < blocks.length - 2} />
        })}
      </div>
    </>
  )
}

/**
 * Lines renders one block. `present` is the index of the current match in the block, or -1.
 * A lazy block is laid out only while it is visible.
 */
function Lines({block, pattern, present, lazy}: {block: Block; pattern: RegExp | undefined; present: number; lazy: boolean}): JSX.Element {
  return useMemo(() => {
    let number = 0
    const mark = (part: string, i: number): ComponentChildren => (i % 2 ? <mark class={number++ === present ? 'present' : undefined}>{part}</mark> : part)
    return (
      <div class={lazy ? 'lazy' : undefined} style={{containIntrinsicHeight: `auto ${block.lines}lh`}}>
        {piecesOf(block).map(({kind, text}, i) => (
          <span key={i} class={kind}>
            {pattern ? text.split(pattern).map(mark) : text}
          </span>
        ))}
      </div>
    )
  }, [block, pattern, present, lazy])
}

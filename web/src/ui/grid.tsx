import type {JSX} from 'preact'
import {useEffect, useMemo, useRef, useState} from 'preact/hooks'
import type {NodeGroup} from '../data/groups'
import type {RunNodes} from '../data/nodes'
import {count} from '../data/runs'
import {cellAt, cellsFor, cornerOf, labelHeight, moved} from './cells'
import {fit, inkOf, painter, type Cell} from './paint'
import {wordsOf} from './state'

interface Props {
  nodes: RunNodes
  /** Changes whenever states of the nodes have changed in place. */
  version: number
  /** What a cell stands for: node or cluster. */
  unit: string
  /** The nodes to draw, in order. Labels are drawn only if there are several groups. */
  groups: NodeGroup[]
  /** Reports whether a node matches the filter. Other nodes are dimmed. */
  fits: (place: number) => boolean
  selected: string | undefined
  marked: ReadonlySet<string>
  open: (node: string) => void
  /** What a click with Shift does, if anything. */
  mark: ((place: number) => void) | undefined
}

/** With more groups than this, the grid keeps their order but draws no labels. */
const mostLabels = 40

/** Grid draws each node as a cell on a canvas. The table view gives the same information to users of screen readers. */
export function Grid({nodes, version, unit, groups, fits, selected, marked, open, mark}: Props): JSX.Element {
  const canvas = useRef<HTMLCanvasElement>(null)
  const [width, setWidth] = useState(0)
  const [over, setOver] = useState<number>()
  const [cursor, setCursor] = useState(0) // the cell that the keyboard is on, in drawing order
  const [theme, setTheme] = useState(0)
  const drawChanges = useRef(() => {})
  const places = useMemo(() => groups.flatMap((group) => group.places), [groups])
  const longest = useMemo(() => places.reduce((most, place) => Math.max(most, nodes.names[place]!.length), 0), [places])
  const sizes = groups.map((group) => group.places.length)
  const labelled = groups.length > 1 && groups.length <= mostLabels
  const shownSizes = labelled ? sizes : [places.length]
  const cells = cellsFor(shownSizes, labelled, width || 800, longest)
  const height = cells.total
  const shown = useMemo(() => (labelled ? groups : [{label: '', places}]), [groups, labelled])

  useEffect(() => {
    const box = canvas.current!.parentElement!
    setWidth(box.clientWidth)
    const sized = new ResizeObserver(() => requestAnimationFrame(() => setWidth(box.clientWidth)))
    sized.observe(box)
    const dark = matchMedia('(prefers-color-scheme: dark)')
    const again = (): void => setTheme((n) => n + 1)
    dark.addEventListener('change', again)
    const styled = new MutationObserver(again)
    styled.observe(document.documentElement, {attributes: true, attributeFilter: ['style']})
    return () => {
      sized.disconnect()
      styled.disconnect()
      dark.removeEventListener('change', again)
    }
  }, [])

  useEffect(() => {
    if (!width) return
    const element = canvas.current!
    const scale = devicePixelRatio || 1
    element.width = Math.round(width * scale)
    element.height = Math.round(height * scale)
    const pen = element.getContext('2d', {alpha: false, willReadFrequently: true})!
    pen.scale(scale, scale)
    const ink = inkOf(element)
    pen.fillStyle = ink.colour('--back')
    pen.fillRect(0, 0, width, height)
    if (labelled) {
      pen.fillStyle = ink.colour('--soft')
      pen.font = ink.font
      pen.textBaseline = 'middle'
      shown.forEach(({label, places}, group) => pen.fillText(fit(pen, `${label}: ${places.length.toLocaleString('en')}`, width), 0, cells.tops[group]! - labelHeight / 2 + 1))
    }
    const xs = new Int32Array(nodes.names.length)
    const ys = new Int32Array(nodes.names.length)
    shown.forEach(({places}, group) =>
      places.forEach((place, at) => {
        xs[place] = (at % cells.columns) * cells.width
        ys[place] = cells.tops[group]! + Math.floor(at / cells.columns) * cells.height
      }),
    )
    const paint = painter(pen, ink, cells, scale)
    const draw = (places: Iterable<number>): void => paint(cellsOf(places))
    function* cellsOf(places: Iterable<number>): Iterable<Cell> {
      for (const place of places) {
        const name = nodes.names[place]!
        yield {name, state: nodes.at(place).state, x: xs[place]!, y: ys[place]!, pale: !fits(place), selected: name === selected, marked: marked.has(name)}
      }
    }
    draw(places)
    const drawn = nodes.states.slice()
    drawChanges.current = () => {
      const changed = places.filter((place) => drawn[place] !== nodes.states[place])
      drawn.set(nodes.states)
      if (changed.length) draw(changed)
    }
  }, [width, height, shown, nodes, fits, selected, marked, theme])

  // Changes are drawn once a frame, whatever their number.
  useEffect(() => {
    const frame = requestAnimationFrame(() => drawChanges.current())
    return () => cancelAnimationFrame(frame)
  }, [version])

  const under = (event: MouseEvent): number | undefined => {
    const box = canvas.current!.getBoundingClientRect()
    const found = cellAt(cells, shownSizes, event.clientX - box.left, event.clientY - box.top)
    return found && shown[found[0]]!.places[found[1]]
  }
  const at = Math.min(cursor, places.length - 1)
  const press = (event: KeyboardEvent): void => {
    const place = places[at]
    const to = moved(cells, shownSizes, at, event.key)
    if (place === undefined || event.altKey || event.ctrlKey || event.metaKey) return
    if (to !== undefined) {
      setCursor(to)
      setOver(places[to])
    } else if (event.key === 'Enter') open(nodes.names[place]!)
    else if (event.key === ' ' && mark) mark(place)
    else return
    event.preventDefault()
  }
  const [x, y] = cornerOf(cells, shownSizes, at)
  return (
    <div class="grid">
      <canvas
        ref={canvas}
        role="application"
        tabIndex={0}
        aria-label={`${count(places.length, unit)}; the arrow keys choose one, and Enter opens it; the table lists the same ${unit}s`}
        onKeyDown={press}
        onFocus={(event) => event.currentTarget.matches(':focus-visible') && setOver(places[at])}
        onBlur={() => setOver(undefined)}
        style={{height: `${height}px`}}
        onMouseMove={(event) => setOver(under(event))}
        onMouseLeave={() => setOver(undefined)}
        onMouseDown={(event) => event.shiftKey && event.preventDefault()} // Shift-click would select text
        onClick={(event) => {
          const place = under(event)
          if (place === undefined) return
          if (mark && event.shiftKey) mark(place)
          else open(nodes.names[place]!)
        }}
      />
      <span class="cursor" style={{left: `${x}px`, top: `${y}px`, width: `${cells.width}px`, height: `${cells.height}px`}} />
      <p class="soft" aria-live="polite">{over === undefined || over >= nodes.names.length ? `Click a ${unit} to see what was done on it.${mark ? ' Shift-click chooses it for a retry.' : ''}` : `${nodes.names[over]}: ${wordsOf(nodes.at(over).state)}`}</p>
    </div>
  )
}

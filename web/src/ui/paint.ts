import type {Cells} from './cells'
import {styleOf, signs, type Tone} from './state'

/** Ink holds an element's computed colours and font, because a canvas cannot use CSS variables. */
export interface Ink {
  colour: (name: string) => string
  text: string
  font: string
}

export function inkOf(element: HTMLElement): Ink {
  const style = getComputedStyle(element)
  const {color: text} = style
  const font = `${style.fontSize} ${style.fontFamily}`
  const colour = (name: string): string => {
    element.style.color = `var(${name})`
    const value = style.color
    element.style.color = ''
    return value
  }
  return {colour, text, font}
}

/** Cell holds the data needed to draw one node. */
export interface Cell {
  name: string
  state: string
  /** In CSS pixels. */
  x: number
  y: number
  pale: boolean
  selected: boolean
  /** True if the user has selected the node for a command. */
  marked: boolean
}

type Paint = (cells: Iterable<Cell>) => void

const tones: Tone[] = ['good', 'busy', 'bad', 'odd', 'warn', 'idle']
const paths: Record<string, Path2D> = {}
const paleness = 0.2
/** The minimum height of a cell with an icon, in pixels. */
const leastWithSign = 10

/** painter returns the drawing function that suits the size of the cells. */
export function painter(pen: CanvasRenderingContext2D, ink: Ink, cells: Cells, scale: number): Paint {
  return cells.height - cells.gap < leastWithSign ? pixels(pen, ink, cells, scale) : shapes(pen, ink, cells)
}

/** pixels draws small cells into an image buffer, and copies the buffer to the canvas once. This avoids up to 50,000 calls of fillRect. */
function pixels(pen: CanvasRenderingContext2D, ink: Ink, cells: Cells, scale: number): Paint {
  const {width, height} = pen.canvas
  const picture = pen.getImageData(0, 0, width, height)
  const data = new Uint32Array(picture.data.buffer)
  const pixelOf = (colour: string, alpha = 1): number => {
    pen.fillStyle = ink.colour('--back')
    pen.fillRect(0, 0, 1, 1)
    pen.globalAlpha = alpha
    pen.fillStyle = colour
    pen.fillRect(0, 0, 1, 1)
    pen.globalAlpha = 1
    return new Uint32Array(pen.getImageData(0, 0, 1, 1).data.buffer)[0]!
  }
  const byTone = Object.fromEntries(tones.map((tone) => [tone, [pixelOf(ink.colour('--cell-' + tone)), pixelOf(ink.colour('--cell-' + tone), paleness)]]))
  const text = pixelOf(ink.text)
  const mark = pixelOf(ink.colour('--link'))
  return (drawn) => {
    for (const {state, x, y, pale, selected, marked} of drawn) {
      const pixel = selected ? text : marked ? mark : byTone[styleOf(state).tone]![pale ? 1 : 0]!
      const [left, right] = [Math.round(x * scale), Math.round((x + cells.width - cells.gap) * scale)]
      const bottom = Math.round((y + cells.height - cells.gap) * scale)
      for (let line = Math.round(y * scale); line < bottom; line++) data.fill(pixel, line * width + left, line * width + right)
    }
    pen.putImageData(picture, 0, 0)
  }
}

/** shapes draws each cell with its state's icon, and with the node's name if there is room. */
function shapes(pen: CanvasRenderingContext2D, ink: Ink, cells: Cells): Paint {
  const back = ink.colour('--back')
  const mark = ink.colour('--link')
  const fills = Object.fromEntries(tones.map((tone) => [tone, ink.colour('--cell-' + tone + (cells.names ? '-soft' : ''))]))
  const strokes = Object.fromEntries(tones.map((tone) => [tone, cells.names ? ink.colour('--' + tone) : back]))
  const [w, h] = [cells.width - cells.gap, cells.height - cells.gap]
  const size = Math.min(16, h)
  return (drawn) => {
    for (const {name, state, x, y, pale, selected, marked} of drawn) {
      const {tone, sign} = styleOf(state)
      pen.globalAlpha = 1
      pen.fillStyle = back
      pen.fillRect(x, y, cells.width, cells.height)
      pen.globalAlpha = pale && !marked ? paleness : 1
      pen.fillStyle = marked ? mark : fills[tone]!
      pen.fillRect(x, y, w, h)
      if (selected) {
        pen.strokeStyle = ink.text
        pen.lineWidth = cells.names ? 2 : 1
        pen.strokeRect(x + 1, y + 1, w - 2, h - 2)
      }
      pen.save()
      pen.translate(cells.names ? x + 4 : x + (w - size) / 2, y + (h - size) / 2)
      pen.scale(size / 16, size / 16)
      pen.strokeStyle = marked ? back : strokes[tone]!
      pen.lineWidth = 2
      pen.stroke((paths[sign] ??= new Path2D(signs[sign])))
      pen.restore()
      if (cells.names) {
        pen.fillStyle = marked ? back : ink.text
        pen.font = ink.font
        pen.textBaseline = 'middle'
        pen.fillText(fit(pen, name, w - 28), x + 24, y + h / 2 + 1)
      }
    }
    pen.globalAlpha = 1
  }
}

/** fit shortens a text to a width. It cuts out the middle, because names often differ only at the start or the end. */
export function fit(pen: CanvasRenderingContext2D, text: string, width: number): string {
  if (pen.measureText(text).width <= width) return text
  let length = Math.floor((text.length * width) / pen.measureText(text).width)
  const shortened = (): string => text.slice(0, Math.ceil(length / 2)) + '…' + text.slice(text.length - Math.floor(length / 2))
  while (length > 1 && pen.measureText(shortened()).width > width) length--
  return shortened()
}

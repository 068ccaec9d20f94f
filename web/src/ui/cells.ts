/** Cells is the layout of a grid, in pixels. Each group of nodes begins on a new row. */
export interface Cells {
  width: number
  height: number
  columns: number
  gap: number
  /** There is room for names. */
  names: boolean
  /** Where the cells of each group begin. */
  tops: number[]
  total: number
}

const maxHeight = 420
const mostNames = 150
export const labelHeight = 22

/**
 * cellsFor returns the layout with the largest cells that fit.
 * A few nodes get cells with names, and 50,000 nodes get three pixels each. `longest` is the length of the longest name.
 */
export function cellsFor(groups: number[], labelled: boolean, width: number, longest = 14): Cells {
  const nodes = groups.reduce((sum, n) => sum + n, 0)
  const lay = (size: number, height: number, names: boolean): Cells => {
    const columns = Math.max(1, Math.floor(width / size))
    let total = 0
    const tops = groups.map((n) => {
      const top = total + (labelled ? labelHeight : 0)
      total = top + Math.ceil(n / columns) * height
      return top
    })
    return {width: size, height, columns, gap: names ? 2 : size > 3 ? 1 : 0, names, tops, total}
  }
  if (nodes <= mostNames) return lay(Math.floor(width / Math.max(1, Math.floor(width / Math.min(240, Math.max(104, 32 + 7.5 * longest))))), 26, true)
  for (let size = 22; size > 3; size--) {
    const cells = lay(size, size, false)
    if (cells.total <= maxHeight) return cells
  }
  return lay(3, 3, false)
}

/** cellAt finds the cell at a point. It returns the cell's group and its index in the group, or undefined if no cell is there. */
export function cellAt(cells: Cells, groups: number[], x: number, y: number): [group: number, at: number] | undefined {
  const group = cells.tops.findLastIndex((top) => top <= y)
  const column = Math.floor(x / cells.width)
  if (group < 0 || column >= cells.columns) return undefined
  const at = Math.floor((y - cells.tops[group]!) / cells.height) * cells.columns + column
  return at < groups[group]! ? [group, at] : undefined
}

/** locate converts an index in drawing order to a group, and an index in that group. */
function locate(groups: number[], index: number): [group: number, at: number] {
  let group = 0
  while (group < groups.length - 1 && index >= groups[group]!) index -= groups[group++]!
  return [group, index]
}

/** cornerOf returns the upper left corner of the cell with the given index in drawing order. */
export function cornerOf(cells: Cells, groups: number[], index: number): [x: number, y: number] {
  const [group, at] = locate(groups, index)
  return [(at % cells.columns) * cells.width, cells.tops[group]! + Math.floor(at / cells.columns) * cells.height]
}

/** moved returns the index to which a key moves the cursor, or undefined for any other key. It never jumps over a group. */
export function moved(cells: Cells, groups: number[], index: number, key: string): number | undefined {
  const [group, at] = locate(groups, index)
  const by = {ArrowLeft: -1, ArrowRight: 1, ArrowUp: -Math.min(cells.columns, at + 1), ArrowDown: Math.min(cells.columns, groups[group]! - at), Home: -Infinity, End: Infinity}[key]
  return by === undefined ? undefined : Math.max(0, Math.min(index + by, groups.reduce((sum, n) => sum + n, -1)))
}

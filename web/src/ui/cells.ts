/** Cells is how the nodes of a grid are laid out, in pixels: group by group, each from the left. */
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

/** cellsFor are as large as fit: with names where there are few, of three pixels where there are 50,000. Longest is the length of the longest name. */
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

/** cellAt is the group, and the place in it, of the cell at a point; undefined where there is none. */
export function cellAt(cells: Cells, groups: number[], x: number, y: number): [group: number, at: number] | undefined {
  const group = cells.tops.findLastIndex((top) => top <= y)
  const column = Math.floor(x / cells.width)
  if (group < 0 || column >= cells.columns) return undefined
  const at = Math.floor((y - cells.tops[group]!) / cells.height) * cells.columns + column
  return at < groups[group]! ? [group, at] : undefined
}

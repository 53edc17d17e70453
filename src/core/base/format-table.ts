import { visibleText } from './visible-text.ts'

type Cell = string | number
type CellField<Item> = { [Field in keyof Item]-?: Item[Field] extends Cell ? Field : never }[keyof Item]

/** Maps each heading to the field of an item that its column shows, or to a function that computes the cell. */
export type Columns<Item> = Readonly<Record<string, CellField<Item> | ((item: Item) => Cell)>>

/** Formats a table with one row for each item. */
export function formatColumns<Item>(items: readonly Item[], columns: Columns<NoInfer<Item>>): string {
  const rowOf = (item: Item): Cell[] =>
    Object.values(columns).map((column) =>
      typeof column === 'function' ? column(item) : (item[column] as Cell),
    )
  return formatTable([Object.keys(columns), ...items.map(rowOf)])
}

/** Like {@link formatColumns}, but returns `ifEmpty` in place of a table without rows. */
export function formatList<Item>(
  items: readonly Item[],
  ifEmpty: string,
  columns: Columns<NoInfer<Item>>,
): string {
  return items.length === 0 ? ifEmpty : formatColumns(items, columns)
}

/** Formats rows as text columns, two spaces apart, with numbers aligned right. The first row is the header. */
export function formatTable(rows: readonly (readonly Cell[])[]): string {
  const shown = rows.map((row) => row.map((cell) => (typeof cell === 'number' ? cell : cellText(cell))))
  const widths = (shown[0] ?? []).map((_, column) => Math.max(...shown.map((row) => lengthOf(row[column]))))
  const lines = shown.map((row) =>
    row
      .map((cell, i) => pad(cell, widths[i] ?? 0))
      .join('  ')
      .trimEnd(),
  )
  return `${lines.join('\n')}\n`
}

/** Escapes line ends and repeated spaces, so that a cell cannot end the row or pass for two columns. */
function cellText(text: string): string {
  return visibleText(text).replace(/ (?= )/g, '\\x20')
}

function pad(cell: Cell, width: number): string {
  return typeof cell === 'number' ? String(cell).padStart(width) : cell.padEnd(width)
}

function lengthOf(cell: Cell | undefined): number {
  return cell === undefined ? 0 : String(cell).length
}

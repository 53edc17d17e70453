import { visibleText } from './visible-text.ts'

/** Formats rows as text columns, two spaces apart, with numbers aligned right. The first row is the header. */
export function formatTable(rows: readonly (readonly (string | number)[])[]): string {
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

function pad(cell: string | number, width: number): string {
  return typeof cell === 'number' ? String(cell).padStart(width) : cell.padEnd(width)
}

function lengthOf(cell: string | number | undefined): number {
  return cell === undefined ? 0 : String(cell).length
}

import type { ComponentChildren } from 'preact'
import { Panel } from './panel.tsx'
import { Table } from './table.tsx'

interface ListPanelProps<Item> {
  readonly title: string
  readonly note?: string | undefined
  readonly test: string
  readonly items: readonly Item[]
  readonly keyOf: (item: Item) => string
  readonly columns: readonly (readonly [
    head: string,
    cell: (item: Item) => ComponentChildren,
    kind?: string,
  ])[]
}

/** A table in a panel, or nothing without items. On a phone each row becomes a card. */
export function ListPanel<Item>({ title, note, test, items, keyOf, columns }: ListPanelProps<Item>) {
  if (items.length === 0) return null
  return (
    <Panel title={title} note={note}>
      <Table hasCards test={test} heads={columns.map(([text, , kind]) => ({ text, kind }))}>
        {items.map((item) => (
          <tr key={keyOf(item)}>
            {columns.map(([head, cell, kind]) => (
              <td key={head} class={kind} data-head={head}>
                {cell(item)}
              </td>
            ))}
          </tr>
        ))}
      </Table>
    </Panel>
  )
}

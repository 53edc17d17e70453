import type { ComponentChildren } from 'preact'

interface Column {
  readonly text: string
  readonly kind?: string | undefined
  /** Shown when the pointer rests on the head. */
  readonly meaning?: string | undefined
}

/** The head of a column of numbers. */
export const numbers = (text: string, meaning?: string): Column => ({ text, kind: 'number', meaning })
/** The head of a column of bars. */
export const bars = (text: string): Column => ({ text, kind: 'wide' })

interface TableProps {
  readonly heads: readonly (string | Column)[]
  readonly test?: string
  /** On a narrow screen each row becomes a card, with the `data-head` of each cell as its label. Otherwise the table scrolls. */
  readonly hasCards?: boolean
  /** The rows. */
  readonly children: ComponentChildren
}

export function Table({ heads, test, hasCards = false, children }: TableProps) {
  const columns = heads.map((head): Column => (typeof head === 'string' ? { text: head } : head))
  return (
    <div class="table-scroll">
      <table class={hasCards ? 'cards-on-phone' : undefined} data-test={test}>
        <thead>
          <tr>
            {columns.map(({ text, kind, meaning }, place) => (
              <th key={place} class={kind} title={meaning}>
                {text}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  )
}

import { channel, subscribe, unsubscribe } from 'node:diagnostics_channel'
import { invalidArgument } from './errors.ts'
import type { AttributeValue } from './tracing.ts'

export type FigureLabels = Readonly<Record<string, AttributeValue>>

/** One increment of a user's counter. */
export interface Increment {
  readonly name: string
  readonly by: number
  readonly labels: FigureLabels
}

interface Published extends Increment {
  isTaken: boolean
}

const countsChannel = 'althing.figures'
const published = channel(countsChannel)
const noLabels: FigureLabels = {}
const maxLabels = 8
const nameForm = /^(?!althing)[a-z][a-z0-9_.]{0,99}$/i
const nameRule = "a letter and up to 99 more letters, digits, '_' or '.', without 'althing' in front"
/** Nodes add these labels to every counter. */
const reservedLabels: ReadonlySet<string> = new Set(['cluster', 'node', 'service'])

/**
 * Increments a custom counter by `by` (default 1). It costs almost nothing while tracing is off.
 * @throws `invalid-argument` if the name, amount or labels are invalid.
 *
 * @example
 * ```ts
 * import { count } from 'althing'
 * count('orders', 1, { country: 'de' })
 * ```
 */
export function count(name: string, by = 1, labels: FigureLabels = noLabels): void {
  if (typeof name !== 'string' || !nameForm.test(name)) throw invalidArgument('name', name, nameRule)
  if (!Number.isFinite(by) || by < 0) throw invalidArgument('by', by, 'a number, 0 or more')
  if (labels !== noLabels) checkLabels(labels)
  if (published.hasSubscribers) published.publish({ name, by, labels, isTaken: false } satisfies Published)
}

function checkLabels(labels: FigureLabels): void {
  if (typeof labels !== 'object' || labels === null)
    throw invalidArgument('labels', labels, "an object, such as { country: 'de' }")
  const names = Object.keys(labels)
  if (names.length > maxLabels) throw invalidArgument('labels', names.length, `at most ${maxLabels}`)
  for (const name of names) {
    if (!nameForm.test(name) || reservedLabels.has(name))
      throw invalidArgument(
        'the name of a label',
        name,
        `${nameRule}, and none of ${[...reservedLabels].join(', ')}`,
      )
    const value: unknown = labels[name]
    if (!['string', 'number', 'boolean'].includes(typeof value))
      throw invalidArgument(`labels.${name}`, value, 'text, a number or a boolean')
  }
}

/** Subscribes to increments, and returns a function that stops it. Each goes only to the first subscriber. */
export function takeCounts(take: (counter: Increment) => void): () => void {
  const listen = (message: unknown): void => {
    const counter = message as Published
    if (counter.isTaken) return
    counter.isTaken = true
    take(counter)
  }
  subscribe(countsChannel, listen)
  return () => void unsubscribe(countsChannel, listen)
}

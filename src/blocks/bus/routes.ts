// The rules by which an exchange routes a message to its bound queues.
import { invalidArgument } from '../../core/contracts/errors.ts'
import { checkedHeaders, type Headers } from '../../core/messages/message.ts'
import { SubjectTree, wordsOf } from './subject-tree.ts'

/** How an exchange chooses queues: by the same subject, by a pattern, all of them, or by headers. */
export const exchangeKinds = ['direct', 'topic', 'fanout', 'headers'] as const
export type ExchangeKind = (typeof exchangeKinds)[number]

/** Matches messages that have all, or any, of these headers. */
export type HeaderRule = { readonly all: Headers } | { readonly any: Headers }

/** Selects a queue's messages: a subject, a pattern or headers, by the exchange's kind. Omit it for `fanout`. */
export type BindingRule = string | HeaderRule | undefined

export interface Binding {
  readonly queue: string
  readonly rule?: BindingRule
}

/** Throws `invalid-argument` unless the rule suits this kind of exchange. */
export function checkRule(kind: ExchangeKind, rule: BindingRule): void {
  if (kind === 'fanout') {
    const expected = 'omitted, because a fanout exchange sends every message to every queue'
    if (rule !== undefined) throw invalidArgument('rule', rule, expected)
  } else if (kind === 'headers') checkHeaderRule(rule)
  else wordsOf(kind === 'topic' ? 'pattern' : 'subject', rule as string, kind === 'topic')
}

function checkHeaderRule(rule: BindingRule): void {
  const [[kind, headers] = []] = typeof rule === 'object' ? Object.entries(rule ?? {}) : []
  const hasOneMode = (kind === 'all' || kind === 'any') && Object.keys(rule ?? {}).length === 1
  if (!hasOneMode || Object.keys(checkedHeaders(kind, headers as Headers)).length === 0)
    throw invalidArgument('rule', rule, '{ all: HEADERS } or { any: HEADERS }, with one header or more')
}

/** Returns the queues that a message goes to, each once. */
export type Routes = (subject: string, headers: Headers) => readonly string[]

export function routesOf(kind: ExchangeKind, bindings: readonly Binding[]): Routes {
  if (kind === 'headers')
    return (_, headers) => {
      const matching = bindings.filter(({ rule }) => matchesHeaders(rule as HeaderRule, headers))
      return [...new Set(matching.map(({ queue }) => queue))]
    }
  const tree = new SubjectTree<string>()
  for (const { queue, rule } of bindings) tree.add(kind === 'fanout' ? '>' : (rule as string), queue)
  return (subject) => [...tree.matching(subject)]
}

function matchesHeaders(rule: HeaderRule, headers: Headers): boolean {
  const has = ([name, value]: [string, unknown]): boolean => headers[name] === value
  return 'all' in rule ? Object.entries(rule.all).every(has) : Object.entries(rule.any).some(has)
}

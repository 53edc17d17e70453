import { z } from 'zod'
import { formatTable } from '../../core/base/format-table.ts'
import { formatTime } from '../../core/base/format-time.ts'
import { textLines } from '../../core/base/text-lines.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { guarantees } from '../../core/block/guarantees.ts'
import { type Describes, operationsOn } from '../../core/block/operation.ts'
import { jsonFrom, text, whole, wholeFrom } from '../../core/block/operation-fields.ts'
import { sagaKinds, sagaStates } from './sagas/saga-record.ts'
import { sagaActions, type SagaStatus, stepStates } from './sagas/saga-status.ts'
import type { Unfinished } from './sagas/unfinished.ts'
import { TransactionService } from './transaction-service.ts'

export const about = 'show unfinished sagas and transactions, and help them on'

const words = z.string()
const status = z
  .object({
    name: words,
    id: words,
    kind: z.enum(sagaKinds),
    state: z.enum(sagaStates),
    atMs: z.number(),
    decision: z.enum(['commit', 'abort']).optional(),
    error: words.optional().describe('why it is undone'),
    parked: words.optional().describe('why it waits for an operator'),
    steps: z.array(
      z.object({
        name: words,
        state: z.enum(stepStates),
        attempts: whole,
        error: words.optional(),
        dueMs: z.number().optional(),
      }),
    ),
    openSteps: z.array(words),
    actions: z.array(z.enum(sagaActions)).describe('those that are safe now'),
  })
  .meta({ id: 'SagaStatus' }) satisfies Describes<SagaStatus>

const which = {
  name: text(256).describe('of the saga or coordinator'),
  id: text(256).describe('of the transaction'),
}

// Those who drive the sagas decide whether the engine is good enough.
const { read, change } = operationsOn(
  ({ store, world }) => new TransactionService({ store, world, accept: guarantees }),
)

const action = (kind: (typeof sagaActions)[number], summary: string) =>
  change({
    http: `POST /transactions/{name}/{id}/${kind}`,
    summary,
    input: which,
    answer: status,
    run: async (transactions, { name, id }, call) => {
      const saga = transactions.saga(name)
      const isTaken = await saga[kind](id, call)
      const now = await saga.status(id, call)
      if (!isTaken)
        throw refusal(
          'conflict',
          `cannot ${kind} ${name} ${id}: it is ${stateText(now)}; safe actions: ${actionsText(now)}`,
        )
      return now
    },
    show: () => `${kind} accepted\n`,
  })

export const operations = {
  list: read({
    summary: 'show what has not ended, parked and failing ones first',
    input: { limit: wholeFrom(0, 1_000).default(100).describe('show at most this many') },
    answer: z.object({
      counts: z.array(z.object({ name: words, open: whole, failing: whole, parked: whole })),
      transactions: z.array(status),
    }),
    run: (transactions, { limit }, call) => transactions.unfinished({ ...call, limit }),
    show: formatList,
  }),
  show: read({
    http: 'GET /transactions/{name}/{id}',
    summary: 'show the decision, the last answer of each party, and the safe actions',
    input: which,
    answer: status,
    run: (transactions, { name, id }, call) => transactions.saga(name).status(id, call),
    show: formatStatus,
  }),
  signal: change({
    http: 'POST /transactions/{name}/{id}/signal',
    summary: 'send a saga the callback or approval that it waits for',
    input: {
      ...which,
      signal: text(256).describe('the name in its waitFor'),
      value: words.optional().describe('JSON'),
    },
    answer: z.object({ isNew: z.boolean() }),
    run: async (transactions, { name, id, signal, value }, call) => ({
      isNew: await transactions
        .saga(name)
        .signal(id, signal, value === undefined ? undefined : jsonFrom('value', value), call),
    }),
    show: ({ isNew }) =>
      isNew ? 'sent\n' : 'not sent: it has this signal already, or does not wait for it any more\n',
  }),
  cancel: action('cancel', 'undo one that is not decided yet'),
  retry: action('retry', 'try parked or failing work again now'),
  skip: action('skip', 'say that you have done the parked work by hand'),
}

function stateText({ state, parked, decision }: SagaStatus): string {
  if (parked !== undefined) return 'parked'
  return state === 'running' && decision === 'commit' ? 'committing' : state
}

function actionsText({ actions }: SagaStatus): string {
  return actions.join(', ') || 'none'
}

function formatList({ counts, transactions }: Unfinished): string {
  if (counts.length === 0) return 'all transactions have ended\n'
  const rows = transactions.map((each) => [
    each.name,
    each.id,
    each.kind,
    stateText(each),
    formatTime(each.atMs),
    each.openSteps.join(', '),
    actionsText(each),
  ])
  const more = counts.reduce((sum, { open }) => sum + open, 0) - rows.length
  return (
    formatTable([['NAME', 'ID', 'KIND', 'STATE', 'STARTED', 'AT', 'SAFE ACTIONS'], ...rows]) +
    (more > 0 ? `and ${more} more\n` : '')
  )
}

function formatStatus(shown: SagaStatus): string {
  const { name, id, kind, decision = 'none yet', error, parked, steps } = shown
  const facts = Object.entries({
    decision,
    because: error,
    'parked at': parked,
    'safe actions': actionsText(shown),
  })
  const head = textLines([
    `${name} ${id} (${kind}) is ${stateText(shown)}`,
    ...facts.flatMap(([label, value]) => (value === undefined ? [] : [`${label}: ${value}`])),
  ])
  if (steps.length === 0) return `${head}no process has begun it\n`
  const rows = steps.map((step) => [
    step.name,
    step.state,
    step.attempts,
    step.dueMs === undefined ? '' : formatTime(step.dueMs),
    step.error ?? '',
  ])
  return `${head}\n${formatTable([['STEP', 'STATE', 'ATTEMPTS', 'DUE', 'LAST ANSWER'], ...rows])}`
}

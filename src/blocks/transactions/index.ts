/** Commit protocols, idempotency keys, outbox and inbox. Programs get the service as `althing.transactions`. */
import { NodeLogger } from '../../world/logger.ts'
import { simulatedPlace } from '../../world/simulated-place.ts'
import { webFetch } from '../../world/web-fetch.ts'
import { type Fetch, participantAt, type ParticipantReply, replyOf } from './commit/http-participant.ts'
import type { Participant } from './commit/participant.ts'

export { reject, retryAfter } from '../queues/job-errors.ts'
export type { BranchState } from '../../protocols/commit/branch-rules.ts'
export type { CommitProtocol, Participants, Payloads } from './commit/coordinator.ts'
export type { ParticipantReply } from './commit/http-participant.ts'
export type { BranchWork } from './commit/ledger-participant.ts'
export type { Branch, Participant } from './commit/participant.ts'
export type { StoreChanges } from '../workflows/storage/store-changes.ts'
export type { OnceOptions } from './idempotency.ts'
export type { ChoreographedStep, StepResults } from '../workflows/api/choreographed-step.ts'
export type {
  ChildOptions,
  CompensationContext,
  RaceOptions,
  RunningStep,
  WorkflowContext,
  StepContext,
  StepOptions,
  TransactionOptions,
  Update,
  Winner,
} from '../workflows/engine/workflow-context.ts'
export type { WorkflowOptions } from '../workflows/engine/workflow-options.ts'
export type { TypedWorkflowContext, TypedWorkflow } from '../workflows/api/typed-signals.ts'
export type { Workflow, SignalOptions } from '../workflows/api/workflow.ts'
export type { StartOptions } from '../workflows/commits/start-options.ts'
export type { SignalOutcome } from '../workflows/engine/signals.ts'
export type { UnresolvedEffect } from '../workflows/model/run-record.ts'
export type { WorkflowStatus, StepStatus } from '../workflows/model/workflow-status.ts'
export type { Unfinished, WorkflowPage, WorkflowQuery } from '../workflows/api/workflow-search.ts'
export type { WorkflowHistory, StepHistory } from '../workflows/api/workflow-history.ts'
export type { Inbox, InboxOptions } from './sql/inbox.ts'
export type { SqlTransaction } from '../../core/contracts/sql-transaction.ts'
export type { IsolationLevel } from '../workflows/sql/transaction-options.ts'
export type { Outbox } from './sql/outbox.ts'
export type { OutboxMessage, OutboxSink, RelayOptions } from './sql/relay.ts'
export {
  mysql,
  type MysqlConnection,
  postgres,
  type PostgresConnection,
  type SqlDatabase,
  type SqlDatabaseOptions,
  sqlite,
} from '../workflows/sql/sql-database.ts'
export {
  type CoordinatorOptions,
  transactionRequirements,
  TransactionService,
} from './transaction-service.ts'

/**
 * Creates a participant that is called over HTTP, and can be written in any language. In Node.js, serve it
 * with `answerCoordinator`.
 */
export function httpParticipant<Payload = unknown>(
  url: string,
  options: { readonly headers?: Readonly<Record<string, string>>; readonly fetch?: Fetch } = {},
): Participant<Payload> {
  return participantAt(options.fetch ?? webFetch, url, options.headers)
}

const logger = new NodeLogger('warn')

/**
 * Handles a request from an `httpParticipant`, and returns the status and body to send. Authenticate the
 * caller first, and pass the parsed request body.
 */
export function answerCoordinator(participant: Participant<never>, body: unknown): Promise<ParticipantReply> {
  return replyOf(simulatedPlace()?.world ?? { logger }, participant, body)
}

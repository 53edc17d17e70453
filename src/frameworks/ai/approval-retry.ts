// The user's Retry of an approval. That request always names the same turn, so the turn itself is resumed. Its finished
// steps keep their results and the others their keys, which a new turn could not promise.
import { getToolName, isToolUIPart, type UIMessage } from 'ai'
import type { WorkflowStatus } from '../../blocks/workflows/model/workflow-status.ts'
import { ifError } from '../../core/contracts/errors.ts'
import { pollUntil } from '../../core/contracts/waiting.ts'
import { nameOf } from '../agents/tool-step.ts'
import type { ChatParts } from './chat-parts.ts'
import { currentOf } from './turn-list.ts'
import { OpenApprovals } from './ui-message.ts'

/** A page sees an error before the run has stored what follows from it. */
const outcomeWait = { everyMs: 50, timeoutMs: 5_000 }

/** `after` is the last event of the attempt that has failed. The page must not get that attempt's error again. */
export type ApprovalRetry = { readonly after: string } | 'outdated' | undefined

const canResume = ({ runState, actions }: WorkflowStatus): boolean =>
  runState === 'failed' || actions.includes('retry')

/** Resumes the turn if it has shown an error, and no result for an approval that `message` answers. */
export async function retryApproval(
  { althing, state, records, order, runs }: ChatParts,
  { key, id }: { readonly key: string; readonly id: string },
  message: UIMessage,
): Promise<ApprovalRetry> {
  const shown = await records.output(id).read()
  if (shown?.chunks.some(({ type }) => type === 'error') !== true) return undefined
  // A page that gets the results can go on from them, with an ordinary request.
  if (new OpenApprovals([message], shown.chunks).closing().length === 0) return undefined
  const isDecided = (status: WorkflowStatus | undefined): boolean =>
    status === undefined || status.endMs !== undefined || canResume(status)
  await pollUntil(althing.world, async () => isDecided(await order.statusOf(id)), outcomeWait)
  const status = await order.statusOf(id)
  if (status === undefined || !canResume(status)) return isDecided(status) ? undefined : { after: shown.id }
  if (currentOf((await state.read(key)).list)?.id !== id) return 'outdated'
  if (status.endMs !== undefined && wouldRepeatCall(status, message)) return undefined
  // With `conflict`, another tab's Retry has come first.
  await runs.resume(id, { keep: ['*'] }).catch(ifError('conflict'))
  return { after: shown.id }
}

/** Whether one of the message's calls has begun, and has no stored result. */
function wouldRepeatCall({ steps }: WorkflowStatus, { parts }: UIMessage): boolean {
  const names = parts
    .filter(isToolUIPart)
    .map((call) => nameOf({ toolName: getToolName(call), toolCallId: call.toolCallId }))
  return steps.some(({ name, state }) => state !== 'done' && names.includes(name))
}

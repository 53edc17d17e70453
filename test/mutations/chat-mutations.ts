import type { Mutation } from './mutation.ts'

const orderTests = 'frameworks/ai/chat-order.test.ts'
const approvalTests = 'frameworks/ai/chat-approvals.test.ts'
const partTests = 'frameworks/ai/turn-parts.test.ts'

export const chatMutations: readonly Mutation[] = [
  {
    name: 'chat-sweeps-the-messages-of-an-open-turn',
    file: 'blocks/bus/live/shared-texts.ts',
    find: 'use.atMs + keepMs < nowMs && !(await isNeeded(use))',
    replace: 'use.atMs + keepMs < nowMs',
    source: 'a turn keeps its conversation through any outage',
    test: 'frameworks/ai/long-chat.test.ts',
    title: 'a turn keeps its conversation',
  },
  {
    name: 'chat-save-overtakes-an-earlier-one',
    file: 'frameworks/ai/chat-saves.ts',
    find: 'return openBefore(later, id).length === 0 ? later : undefined',
    replace: 'return later',
    source: "a chat's saves go in order",
    test: orderTests,
    title: 'a save that hangs',
  },
  {
    name: 'chat-resumes-a-void-turn',
    file: 'frameworks/ai/chat-turns.ts',
    find: 'if (!pass.isDry) await this.#reopen()',
    replace: '',
    source: 'only the last turn that has begun may act',
    test: orderTests,
    title: 'a turn can be resumed',
  },
  {
    name: 'chat-prompt-lacks-unsaved-turns',
    file: 'frameworks/ai/chat-history.ts',
    find: 'const earlier = unsaved.reduce(withTurnMessages, saved)',
    replace: 'const earlier = saved',
    source: 'the conversation is the saved one, plus the unsaved turns',
    test: orderTests,
    title: 'saves that fail',
  },
  {
    name: 'chat-message-aborts-an-approved-call',
    file: 'frameworks/ai/chat-order.ts',
    find: 'if (mayFinish && (await records.runsApprovedCall(id))) return false',
    replace: '',
    source: 'a result that arrives late is kept',
    test: approvalTests,
    title: 'a message waits for a call that a rule has approved',
  },
  {
    name: 'chat-keeps-its-clients-open',
    file: 'frameworks/ai/chat-turns.ts',
    find: 'this.#pass.hold(() => Reflect.apply(close, resource, []))',
    replace: '',
    source: 'a suspended function never reaches finally',
    test: partTests,
    title: 'MCP clients are closed when a turn is retried',
  },
  {
    name: 'chat-stream-keeps-every-snapshot',
    file: 'frameworks/ai/snapshots.ts',
    find: 'this.#stream.compact(withoutReplaced)',
    replace: '',
    source: 'a snapshot replaces the one before it',
    test: partTests,
    title: 'growing results',
  },
]

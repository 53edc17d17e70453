// An approved call is older than the turn that runs it, and a stale tab may send it again once that turn has expired.
// So its idempotency key comes from its approval. The call's id would not do: some providers name every call `call_0`.
import { getToolName, isToolUIPart, type UIMessage } from 'ai'
import { nameOf, type ToolCall } from '../agents/tool-step.ts'
import { shortDigest } from './chat-state.ts'
import { continuedBy, type ToolPart } from './ui-message.ts'

/** The calls that a turn's request approves. */
export class ApprovedCalls {
  readonly #nonces = new Map<string, string[]>()

  /** The page can send any approval. With the chat's key and the input, it cannot get the key of another call. */
  constructor(chatKey: string, messages: readonly UIMessage[]) {
    const isApproved = ({ state, approval }: ToolPart): boolean =>
      state === 'approval-responded' && approval?.approved
    for (const part of continuedBy(messages)?.parts.filter(isToolUIPart).filter(isApproved) ?? []) {
      const name = nameOf({ toolName: getToolName(part), toolCallId: part.toolCallId })
      const nonce = shortDigest([chatKey, part.approval?.id, name, part.input])
      this.#nonces.set(name, [...(this.#nonces.get(name) ?? []), nonce])
    }
  }

  /** Returns each nonce once. Approved calls run before the model does, so a later call with that id is a new one. */
  takeNonce(call: Omit<ToolCall, 'input'>): string | undefined {
    return this.#nonces.get(nameOf(call))?.shift()
  }
}

// Compares a page's copy of a message with the server's. A tool call only moves forward, so the copy in which it has got
// further is the newer one, whichever arrives last.
import { isToolUIPart, type UIMessage } from 'ai'
import { stoppedText, type ToolPart } from './ui-message.ts'

const stages = [
  'input-streaming',
  'input-available',
  'approval-requested',
  'approval-responded',
  'preliminary',
  'stopped',
  'ended',
]

function stageOf(call: ToolPart): number {
  if (!call.state.startsWith('output-')) return stages.indexOf(call.state)
  if ('preliminary' in call && call.preliminary === true) return stages.indexOf('preliminary')
  return stages.indexOf(call.errorText === stoppedText ? 'stopped' : 'ended')
}

/** Whether the message has a call whose outcome it does not know. */
export function hasOpenCall({ parts }: UIMessage): boolean {
  return parts.some((part) => isToolUIPart(part) && stageOf(part) < stages.indexOf('ended'))
}

/** Maps each call of `known` to its copy in `sent`. A provider may use an id twice, so the position counts too. */
function copiesOf(sent: UIMessage, known: UIMessage): Map<ToolPart, ToolPart> {
  const copies = sent.parts.filter(isToolUIPart)
  const pairs = known.parts.filter(isToolUIPart).flatMap((call, at) => {
    const copy = copies[at]
    return copy?.toolCallId === call.toolCallId ? [[call, copy] as const] : []
  })
  return new Map(pairs)
}

export function isBehind(sent: UIMessage, known: UIMessage): boolean {
  return [...copiesOf(sent, known)].some(([call, copy]) => stageOf(call) > stageOf(copy))
}

/**
 * Replaces each message before the last that is behind the server's copy. A call that has got further in the page, such
 * as one of the browser's tools, stays.
 */
export function withKnownCalls(messages: readonly UIMessage[], known: readonly UIMessage[]): UIMessage[] {
  const knownById = new Map(known.map((message) => [message.id, message]))
  return messages.map((sent, at) => {
    const own = knownById.get(sent.id)
    if (own === undefined || at === messages.length - 1 || !isBehind(sent, own)) return sent
    const copies = copiesOf(sent, own)
    const newerOf = (call: ToolPart, copy = copies.get(call)): ToolPart =>
      copy !== undefined && stageOf(copy) > stageOf(call) ? copy : call
    return { ...own, parts: own.parts.map((part) => (isToolUIPart(part) ? newerOf(part) : part)) }
  })
}

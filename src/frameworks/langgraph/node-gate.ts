import type { CallbackHandlerMethods } from '@langchain/core/callbacks/base'
import type { RunningStep } from '../../blocks/workflows/engine/workflow-context.ts'
import { type WithWorkWait, workWait } from '../../core/admission/work-wait.ts'
import { stepLife, type WithStepLife } from '../../core/block/step-origin.ts'
import type { GraphAttempt } from './graph-attempt.ts'

/**
 * A callback that holds each node back until its checkpoint, the source of its idempotency keys, is stored. If a
 * serverless call has too little time left for the node, the graph stops there, once its other work has ended.
 */
export function nodeGate(
  attempt: GraphAttempt,
  step: RunningStep & WithStepLife & WithWorkWait,
): CallbackHandlerMethods {
  /** The parent of each graph, node, tool or model call that has begun and not ended. */
  const open = new Map<string, string | undefined>()
  const waiting = new Set<string>()
  let nextEnd = Promise.withResolvers<void>()
  const begin = (_what: unknown, _input: unknown, id: string, parentId?: string) =>
    void open.set(id, parentId)
  const end = (_outcome: unknown, id: string): void => {
    open.delete(id)
    nextEnd.resolve()
    nextEnd = Promise.withResolvers()
  }
  const isAtRest = (): boolean => {
    const parents = new Set(open.values())
    return open.keys().every((id) => waiting.has(id) || parents.has(id))
  }
  const isOutOfTime = (namespace: string): boolean =>
    attempt.resumesIn(namespace) && step[workWait]?.()?.hasTimeLeft(true) === false
  const admit = async (id: string, namespace: string): Promise<void> => {
    await attempt.release(namespace)
    waiting.add(id)
    while (isOutOfTime(namespace) && !isAtRest()) await nextEnd.promise
    if (isOutOfTime(namespace) && isAtRest()) await attempt.rest()
    waiting.delete(id)
    attempt.stopped.signal.throwIfAborted()
  }
  const handleChainStart: CallbackHandlerMethods['handleChainStart'] = (...call) => {
    const [chain, input, id, parentId, tags, metadata] = call
    begin(chain, input, id, parentId)
    const task = metadata?.['langgraph_checkpoint_ns']
    if (typeof task !== 'string' || metadata?.['langgraph_node'] === '__start__') return undefined
    if (!tags?.some((tag) => tag.startsWith('graph:step:'))) return undefined
    step[stepLife]?.().touch()
    // If the attempt is over, the node never starts.
    return admit(id, task.slice(0, Math.max(0, task.lastIndexOf('|')))).catch(() => new Promise(() => {}))
  }
  const handlers = ['Chain', 'Tool', 'Retriever', 'LLM', 'ChatModel'].flatMap((kind) => [
    [`handle${kind}Start`, begin],
    [`handle${kind}End`, end],
    [`handle${kind}Error`, end],
  ])
  return { ...Object.fromEntries(handlers), handleChainStart, awaitHandlers: true } as CallbackHandlerMethods
}

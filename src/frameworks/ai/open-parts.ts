// Wires up one chat: its two workflows, the hook that hears of each turn's end, and the parts that they share.
import type { UIMessage } from 'ai'
import type { Althing } from '../../blocks/althing.ts'
import { Workflow } from '../../blocks/workflows/api/workflow.ts'
import type { WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import { ownOutput } from '../../core/block/run-output.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { eraseTurnData } from './chat-erasure.ts'
import { ChatHistory } from './chat-history.ts'
import type { ChatOptions } from './chat-options.ts'
import { ChatOrder, endHook, type EndInput } from './chat-order.ts'
import { ChatSaves } from './chat-saves.ts'
import { ChatState } from './chat-state.ts'
import type { ChatParts } from './chat-parts.ts'
import { runTurn } from './chat-turns.ts'
import { type TurnInput, TurnRecords } from './turn-records.ts'
import { TurnWork } from './turn-work.ts'

export function openParts(
  althing: Althing,
  name: string,
  options: ChatOptions<UIMessage, unknown>,
): ChatParts {
  const { keepFor = '1d', concurrency = 1_000, worker = true, perKey, replace, onEnd } = options
  const { workflows, world } = althing
  const keepMs = durationArgument('keepFor', keepFor, 1_000)
  const state = new ChatState(althing, name, keepMs)
  const records = new TurnRecords(althing, name, keepMs, state)
  const work = new TurnWork(althing, name)
  // Without a function, `open` only starts and reads runs.
  const turn = (workflow: WorkflowContext, input: TurnInput) => runTurn(parts, workflow, input)
  const save = (workflow: WorkflowContext, input: EndInput | undefined) => saves.run(workflow, input)
  const output = ownOutput((id: string) => records.output(id))
  const runs = workflows.open(name, worker ? turn : undefined, {
    keepFor,
    replace,
    concurrency,
    perKey,
    output,
  })
  const endRuns = onEnd && workflows.open(`${name}.end`, worker ? save : undefined, { keepFor, replace })
  const order = new ChatOrder({ world, state, records, runs, endRuns })
  const history = new ChatHistory({ options, state, records, work, runs })
  const saves = new ChatSaves({ world, options, state, records, history, order })
  const advance = async ({ id, result }: { readonly id: string; readonly result?: string | undefined }) => {
    const input = result === undefined ? await records.input(id) : undefined
    const key = result ?? (input && state.keyOf(input))
    if (key !== undefined) await order.advance(key)
  }
  const lastTurns = new Set<string>()
  const hook = worker ? Workflow.onEndUnless(runs, endHook, advance, (id) => lastTurns.has(id)) : undefined
  const close = async (): Promise<void> => {
    for (const part of [runs, hook, endRuns]) await part?.close()
  }
  const parts: ChatParts = {
    althing,
    options,
    state,
    records,
    work,
    runs,
    endRuns,
    order,
    history,
    saves,
    lastTurns,
    close,
  }
  Workflow.beforeErase(runs, (id) => eraseTurnData(parts, id))
  if (worker) Workflow.keepSwept(runs, { sweep: (_, nowMs, signal) => records.sweep(nowMs, signal) })
  return parts
}

// Erases turns. A save must not write a conversation back afterwards, so a turn first leaves its chat's list, which
// keeps a new save from starting. Then a running one gets some time to finish.
import type { Workflow } from '../../blocks/workflows/api/workflow.ts'
import type { WorkflowStatus } from '../../blocks/workflows/model/workflow-status.ts'
import { ifError } from '../../core/contracts/errors.ts'
import { pollUntil } from '../../core/contracts/waiting.ts'
import type { EndInput } from './chat-order.ts'
import type { ChatParts } from './chat-parts.ts'
import { endingIdOf } from './turn-list.ts'
import { steps } from './turn-records.ts'

const saveWait = { everyMs: 50, timeoutMs: 10_000 }
const reason = 'its chat was erased'

export async function eraseChats(parts: ChatParts, user: string, chatId: string | undefined): Promise<void> {
  const { althing, state, records, runs, work } = parts
  // Background work goes first, since it may send further messages.
  await work.erase(user, chatId)
  const ids: string[] = []
  const keys = new Set(chatId === undefined ? [] : [state.keyOf({ user, chatId })])
  for await (const { id } of althing.workflows.search({ name: runs.name, key: user, limit: 1_000 })) {
    const input = await records.input(id)
    if (input === undefined || input.chatId !== (chatId ?? input.chatId)) continue
    ids.push(id)
    keys.add(state.keyOf(input))
  }
  // A failing save may have outlasted its turn.
  const saves: string[] = []
  for await (const { id } of althing.workflows.search({
    name: `${runs.name}.end`,
    key: user,
    limit: 1_000,
  })) {
    const { chat } = ((await parts.endRuns?.history(id).catch(ifError('not-found')))?.input ??
      {}) as Partial<EndInput>
    if (chat === undefined || (chatId !== undefined && !keys.has(chat))) continue
    saves.push(id)
    keys.add(chat)
  }
  for (const key of keys) await state.change(key, () => [])
  for (const id of saves) await eraseSave(parts, id)
  for (const id of ids) await terminateAfterSave(parts, runs, id)
  // Expired turns may have left some, and so may a request that has started none.
  await records.texts.erase(user, chatId === undefined ? undefined : state.keyOf({ user, chatId }))
  for (const id of ids) await runs.erase(id)
  // A turn that was running may have started more.
  await work.erase(user, chatId)
}

/** Erases what an ended turn has outside its run. */
export async function eraseTurnData(parts: ChatParts, id: string): Promise<void> {
  const { state, records, order } = parts
  const input = await records.input(id)
  if (input === undefined || (await order.statusOf(id))?.endMs === undefined) return
  const key = state.keyOf(input)
  const listed = (await state.read(key)).list.find((turn) => turn.id === id)
  if (listed !== undefined) await state.change(key, (list) => list.filter((turn) => turn.id !== id))
  await eraseSave(parts, endingIdOf(listed ?? { id }))
  await records.erase(id)
  if (listed !== undefined) await order.advance(key)
}

async function eraseSave(parts: ChatParts, id: string): Promise<void> {
  if (parts.endRuns === undefined) return
  await terminateAfterSave(parts, parts.endRuns, id)
  await parts.endRuns.erase(id)
}

async function terminateAfterSave(
  { althing, endRuns }: ChatParts,
  runs: Workflow<never>,
  id: string,
): Promise<void> {
  const isSave = ({ name, state, dueMs = 0 }: WorkflowStatus['steps'][number]): boolean =>
    (state === 'running' || (state === 'retrying' && dueMs <= althing.world.clock.wallMs())) &&
    (name === steps.message || name === steps.end)
  const hasNoSave = async (): Promise<boolean> => {
    const status = await runs.status(id).catch(ifError('not-found'))
    if (status === undefined || status.endMs !== undefined) return true
    // A run's first step begins before it is stored.
    const mayHaveBegun = runs === endRuns && status.steps.length === 0 && status.dueMs === undefined
    return !mayHaveBegun && !status.steps.some(isSave)
  }
  await pollUntil(althing.world, hasNoSave, saveWait)
  await runs.terminate(id, { reason }).catch(ifError('not-found'))
}

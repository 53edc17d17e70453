// A run keeps the name under which it began. So the handle of a renamed workflow passes a call on if the id has a run
// under a former name, and none under its own.
import { pathOf } from '../model/run-record.ts'
import type { HandleParts, Workflow } from './workflow.ts'

/** The methods that take no id, or concern every name. */
type Others =
  | 'name'
  | 'run'
  | 'repeat'
  | 'stopRepeating'
  | 'repeats'
  | 'onEnd'
  | 'close'
  | 'workPort'
  | 'workflowForm'
  | symbol
type Method = (...given: unknown[]) => unknown

/** How each method gets its id. */
const idPlaces: Record<Exclude<keyof Workflow, Others>, 'first' | 'option'> = {
  start: 'option',
  result: 'first',
  status: 'first',
  history: 'first',
  state: 'first',
  signal: 'first',
  sendSignal: 'first',
  signalWithStart: 'first',
  update: 'first',
  cancel: 'first',
  retry: 'first',
  skip: 'first',
  resume: 'first',
  restart: 'first',
  terminate: 'first',
  erase: 'first',
}

/** Changes `handle`, and returns it. */
export function withFormerNames<Input, Result>(
  parts: HandleParts,
  handle: Workflow<Input, Result>,
  former: readonly Workflow<Input, Result>[],
): Workflow<Input, Result> {
  if (former.length === 0) return handle
  const all = [handle, ...former]
  const own = Object.getPrototypeOf(handle) as Workflow<Input, Result>
  const ownerOf = async (id: unknown): Promise<Workflow<Input, Result>> => {
    parts.assertOpen()
    if (typeof id !== 'string') return handle
    const heads = await Promise.all(all.map(({ name }) => parts.runs.head(pathOf(name, id))))
    return all.find((_, i) => heads[i] !== undefined) ?? handle
  }
  for (const [method, place] of Object.entries(idPlaces))
    Reflect.set(handle, method, async (...given: unknown[]) => {
      const id = place === 'first' ? given[0] : Reflect.get(Object(given[1]), 'id')
      return await (Reflect.get(own, method) as Method).apply(await ownerOf(id), given)
    })
  // A schedule that stayed under a former name would start each occurrence a second time.
  handle.repeat = async (id, input, options) => {
    await own.repeat.call(handle, id, input, options)
    await Promise.all(former.map((each) => each.stopRepeating(id)))
  }
  handle.stopRepeating = async (id, options) =>
    (await Promise.all(all.map((each) => own.stopRepeating.call(each, id, options)))).includes(true)
  handle.onEnd = (name, handler) => {
    const hooks = all.map((each) => own.onEnd.call(each, name, handler))
    const close = async (): Promise<void> => void (await Promise.all(hooks.map((hook) => hook.close())))
    return { close, [Symbol.asyncDispose]: close }
  }
  handle.close = async () => void (await Promise.all(all.map((each) => own.close.call(each))))
  return handle
}

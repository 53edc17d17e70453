import type { Ending, EndingHook } from '../../../core/block/owned-work.ts'
import type { WriteOptions } from '../../../core/contracts/store.ts'
import { pathOf } from '../model/run-record.ts'
import { type HandleParts, type RepeatedStartOptions, Workflow } from './workflow.ts'

type Method = (...given: unknown[]) => unknown

/**
 * The handle of a workflow that has the option `formerly`. A run keeps the name under which it began. So a call goes
 * to the handle of a former name if the id has a run under that name, and none under the current one.
 */
export class RenamedWorkflow<Input, Result> extends Workflow<Input, Result> {
  override start = this.#routed('start', (_, options) => Reflect.get(Object(options), 'id'))
  override result = this.#routed('result')
  override status = this.#routed('status')
  override history = this.#routed('history')
  override state = this.#routed('state')
  override signal = this.#routed('signal')
  override sendSignal = this.#routed('sendSignal')
  override signalWithStart = this.#routed('signalWithStart')
  override update = this.#routed('update')
  override cancel = this.#routed('cancel')
  override retry = this.#routed('retry')
  override skip = this.#routed('skip')
  override accept = this.#routed('accept')
  override upgrade = this.#routed('upgrade')
  override resume = this.#routed('resume')
  override restart = this.#routed('restart')
  override terminate = this.#routed('terminate')
  override erase = this.#routed('erase')
  readonly #parts: HandleParts
  readonly #former: readonly Workflow<Input, Result>[]

  constructor(
    [parts, ...rest]: ConstructorParameters<typeof Workflow>,
    former: readonly Workflow<Input, Result>[],
  ) {
    super(parts, ...rest)
    this.#parts = parts
    this.#former = former
  }

  override async repeat(id: string, input: Input, options: RepeatedStartOptions): Promise<void> {
    await super.repeat(id, input, options)
    // A schedule that stayed under a former name would start each occurrence a second time.
    await Promise.all(this.#former.map((each) => each.stopRepeating(id)))
  }

  override async stopRepeating(id: string, options?: WriteOptions): Promise<boolean> {
    const own = super.stopRepeating(id, options)
    return (
      await Promise.all([own, ...this.#former.map((each) => each.stopRepeating(id, options))])
    ).includes(true)
  }

  override onEnd(name: string, handler: (ending: Ending<Result>) => unknown): EndingHook {
    const hooks = [super.onEnd(name, handler), ...this.#former.map((each) => each.onEnd(name, handler))]
    const close = async (): Promise<void> => void (await Promise.all(hooks.map((hook) => hook.close())))
    return { close, [Symbol.asyncDispose]: close }
  }

  override async close(): Promise<void> {
    await Promise.all([super.close(), ...this.#former.map((each) => each.close())])
  }

  /** A method that calls `Workflow`'s own, on the handle whose name has the run. */
  #routed<Name extends keyof Workflow>(name: Name, idIn: Method = (id) => id): Workflow<Input, Result>[Name] {
    const routed: Method = async (...given) =>
      await (Workflow.prototype[name] as Method).apply(await this.#ownerOf(idIn(...given)), given)
    return routed as Workflow<Input, Result>[Name]
  }

  async #ownerOf(id: unknown): Promise<Workflow<Input, Result>> {
    this.#parts.assertOpen()
    if (typeof id !== 'string') return this
    const all = [this, ...this.#former]
    const heads = await Promise.all(all.map(({ name }) => this.#parts.runs.head(pathOf(name, id))))
    return all.find((_, i) => heads[i] !== undefined) ?? this
  }
}

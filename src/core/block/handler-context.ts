// Handlers run in no caller's context. With `compatibility: '0.1'` they inherit the `AsyncLocalStorage` of the code that registered them.
import { type AsyncContext, captureContext, detached } from '../base/async-context.ts'
import { keeps } from '../contracts/compatibility.ts'
import { currentOperation, withinOperation } from '../contracts/tracing.ts'
import type { World } from '../contracts/world.ts'
import { currentScope, withinScope } from './call-scope.ts'

type Setting = Pick<World, 'compatibility'> & Partial<Pick<World, 'clock'>>

/** Call it at registration, and use the result in place of `detached`. The caller's deadline and trace are never inherited. */
export function handlerContext(world: Setting): AsyncContext {
  if (!keeps(world, 'handler-context')) return detached
  return withinScope(undefined, () => withinOperation(undefined, captureContext))
}

/** The same for a handler that a shared loop calls. It keeps the deadline and trace of its own job or message. */
export function inHandlerContext<Given extends unknown[], Result>(
  world: Setting,
  handler: (...given: Given) => Result,
): (...given: Given) => Result {
  const context = handlerContext(world)
  const { clock } = world
  if (clock?.standDuring !== undefined)
    return (...given) => {
      const result = handler(...given)
      clock.standDuring?.(result)
      return result
    }
  if (context === detached) return handler
  return (...given) => {
    const [scope, operation] = [currentScope(), currentOperation()]
    return context(() => withinScope(scope, () => withinOperation(operation, () => handler(...given))))
  }
}

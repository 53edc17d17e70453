// Lets one Hono context hold two responses: a deadline's 504 for the client, and the handler's own for its
// idempotency key. Hono itself would drop the second. The context is Hono's object, so its accessors are replaced.

interface Context {
  readonly res?: { readonly headers: Headers }
  readonly finalized?: boolean
  header(name: string, value?: string, options?: { append?: boolean }): void
}

const lateResponses = new WeakMap<object, () => Promise<Response> | undefined>()

/** Code inside the deadline (`isWithin`) keeps the real response, and the middleware outside sees the early one. */
export function splitContext(context: Context, isWithin: () => boolean, handled: Promise<void>): void {
  if (lateResponses.has(context)) return
  const prototype = Object.getPrototypeOf(context) as object
  const real = (): Response => Reflect.get(prototype, 'res', context)
  const realHeader = context.header.bind(context)
  let early = new Response(null, { headers: new Headers(context.res?.headers) })
  const isFinalized = { real: context.finalized, early: false }
  const side = () => (isWithin() ? 'real' : 'early')
  const header: Context['header'] = (name, value, options) => {
    if (isWithin()) realHeader(name, value, options)
    else if (value === undefined) early.headers.delete(name)
    else early.headers[options?.append === true ? 'append' : 'set'](name, value)
  }
  Object.defineProperties(context, {
    header: { value: header },
    finalized: {
      get: () => isFinalized[side()],
      set(value: boolean) {
        isFinalized[side()] = value
      },
    },
    res: {
      get: () => (isWithin() ? real() : early),
      set(response: Response | undefined) {
        if (isWithin()) Reflect.set(prototype, 'res', response, context)
        else early = response ?? new Response()
        isFinalized[side()] = true
      },
    },
  })
  lateResponses.set(context, () => (isWithin() ? undefined : handled.then(real)))
}

/** The handler's own response, if the caller sees a deadline's reply in `context.res`. */
export function lateResponseOf(context: object): Promise<Response> | undefined {
  return lateResponses.get(context)?.()
}

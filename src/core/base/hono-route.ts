interface Route {
  readonly path: string
  readonly handler: { readonly length: number }
}

/** Hono 4 names the route. Hono 5 has only the index of the handler that is running. */
export interface HonoRouted {
  readonly routePath?: string
  readonly routeIndex?: number
}

/** The pattern of the handler that is running. */
export function currentRoute(request: HonoRouted): string | undefined {
  return request.routePath ?? matchedRoutes(request)[request.routeIndex ?? 0]?.path
}

/** The pattern of the route that has answered. Call it after `next()`. Only a middleware takes a second parameter. */
export function answeringRoute(request: HonoRouted): string | undefined {
  if (request.routePath !== undefined) return request.routePath
  const routes = matchedRoutes(request)
  return (routes.find(({ handler }) => handler.length < 2) ?? routes.at(-1))?.path
}

/** `hono/route` reads these by a symbol of the application's own copy of Hono, which Althing does not import. */
function matchedRoutes(request: HonoRouted): Route[] {
  const [symbol] = Object.getOwnPropertySymbols(Object.getPrototypeOf(request))
  const result = (symbol && Reflect.get(request, symbol)) as [[[unknown, Route]][]] | undefined
  return result?.[0].map(([[, route]]) => route) ?? []
}

// Decorators for NestJS routes. They install interceptors, which run after the guards that identify the caller.
import type { IncomingMessage } from 'node:http'
import { HttpException, Inject, UseInterceptors } from '@nestjs/common'
import { nameRank } from '../../core/base/name-rank.ts'
import { IpNetworks } from '../../blocks/gateway/clients/ip-address.ts'
import { appendHeaders, type HeaderTarget } from '../fastify/fastify-plugin.ts'
import type { IdempotencyOptions } from '../idempotency/idempotent-requests.ts'
import { createNestIdempotency, type ParsedRequest } from '../idempotency/node-idempotency.ts'
import { webRequestOf } from '../node-middleware.ts'
import { RequestLimit, type RequestLimitRules } from '../request-limit.ts'
import { Visit } from '../visit.ts'
import type { NestRoot } from './nest-root.ts'
import { rootToken } from './tokens.ts'

type Interceptor = ReturnType<typeof createNestIdempotency>

/** For a route or a controller: a request with an `Idempotency-Key` is handled once. */
export function Idempotent<Native extends ParsedRequest = ParsedRequest>(
  options: Omit<IdempotencyOptions<Native>, 'althing'>,
): MethodDecorator & ClassDecorator {
  return intercepting(({ althing }) => createNestIdempotency({ ...options, althing }))
}

/** Adds a rate limit to a route or controller, on top of the module's limit. */
export function RateLimit<Native = ParsedRequest>(
  rules: RequestLimitRules<Native>,
): MethodDecorator & ClassDecorator {
  return intercepting((root, place, use) => {
    const { althing, trustedProxies } = root
    // The default name is the route's, within 64 characters. Shared limits with the same one are numbered.
    const derived = place.replace(/[^\w.]/g, '_').slice(-64)
    const rank = rules.name === undefined && rules.shared === true ? nameRank(root, derived, use) : 0
    const name = rules.name ?? (rank === 0 ? derived : `${derived}:${rank + 1}`.slice(-64))
    const limit = new RequestLimit(althing, { ...rules, name }, new IpNetworks(trustedProxies))
    return {
      async intercept(context, next) {
        if (context.getType() !== 'http') return next.handle()
        const http = context.switchToHttp()
        const request = http.getRequest() as IncomingMessage & { readonly raw?: IncomingMessage }
        const webRequest = webRequestOf(request.raw ?? request, request)
        const visit = new Visit(althing.world, webRequest, request as Native, () => {})
        const refused = await limit.enter(visit)
        appendHeaders(http.getResponse() as HeaderTarget, visit.headers)
        if (refused === undefined) return next.handle()
        throw new HttpException(JSON.parse(Buffer.from(refused.body).toString()), refused.status)
      },
    }
  })
}

/** Makes a decorator. `place` is `Orders.create`, or `Orders` for a controller. `use` identifies this use of it. */
function intercepting(
  create: (root: NestRoot, place: string, use: object) => Interceptor,
): MethodDecorator & ClassDecorator {
  return (target: object, key?: string | symbol, descriptor?: PropertyDescriptor): void => {
    const place = typeof target === 'function' ? target.name : `${target.constructor.name}.${String(key)}`
    class AlthingInterceptor {
      readonly #interceptor: Interceptor

      constructor(root: NestRoot) {
        this.#interceptor = create(root, place, AlthingInterceptor)
      }

      intercept(...given: Parameters<Interceptor['intercept']>): unknown {
        return this.#interceptor.intercept(...given)
      }
    }
    Inject(rootToken)(AlthingInterceptor, undefined, 0)
    UseInterceptors(AlthingInterceptor)(target, key as string, descriptor as PropertyDescriptor)
  }
}

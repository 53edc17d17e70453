import type { IncomingMessage } from 'node:http'
import { HttpAdapterHost } from '@nestjs/core'
import { Althing } from '../node/althing.ts'
import { createNodeMiddleware } from './node-middleware.ts'
import type { MiddlewareOptions } from './request-guard.ts'

/** A `DynamicModule` of NestJS. */
export interface NestModule {
  module: typeof AlthingModule
  global: boolean
  providers: (
    | { provide: typeof Althing; useValue: unknown }
    | { provide: string; inject: never[]; useFactory: (host: never) => unknown }
  )[]
  exports: (typeof Althing)[]
}

const middlewareToken = 'althing/middleware'

/** Puts the middleware before all routes, and lets every provider inject `Althing`. */
// oxlint-disable-next-line no-extraneous-class -- the form that NestJS knows
export class AlthingModule {
  /** Throws `invalid-argument`. */
  static forRoot(options: MiddlewareOptions<IncomingMessage>): NestModule {
    const middleware = createNodeMiddleware(options)
    return {
      module: AlthingModule,
      global: true,
      providers: [
        { provide: Althing, useValue: options.althing },
        {
          provide: middlewareToken,
          inject: [HttpAdapterHost as never],
          useFactory: (host: HttpAdapterHost) => {
            // A worker has no HTTP server, and a testing module gets one later. NestJS 10 has no `init$`.
            if (host.httpAdapter) host.httpAdapter.use(middleware)
            else host.init$?.subscribe(() => host.httpAdapter?.use(middleware))
            return { beforeApplicationShutdown: () => middleware.drain() }
          },
        },
      ],
      exports: [Althing],
    }
  }
}

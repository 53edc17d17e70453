import { ApplicationConfig, HttpAdapterHost, ModuleRef, ModulesContainer } from '@nestjs/core'
import type { CacheOptions } from '../../blocks/cache/cache-types.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { QueueOptions } from '../../blocks/queues/queue.ts'
import type { WorkflowOptions } from '../../blocks/workflows/engine/workflow-options.ts'
import { Althing } from '../../blocks/althing.ts'
import { findCachedClashes } from './method-decorators.ts'
import { type AlthingModuleOptions, NestRoot } from './nest-root.ts'
import { NestWorkers, wrappersOf } from './nest-workers.ts'
import { cacheToken, queueToken, rootToken, workflowOptionsToken, workflowToken } from './tokens.ts'

/** A NestJS `DynamicModule`. */
export interface NestModule {
  module: typeof AlthingModule
  global: boolean
  imports?: never[]
  providers: (
    | { provide: typeof Althing; useValue: unknown }
    | { provide: string; inject: never[]; useFactory: (host: never) => unknown }
  )[]
  exports: (typeof Althing)[]
}

export interface AlthingModuleAsyncOptions {
  /** The modules that export the providers listed in `inject`. */
  readonly imports?: readonly unknown[]
  /** The providers that `useFactory` gets. */
  readonly inject?: readonly unknown[]
  /** Opens Althing. The module closes it with the app. */
  readonly useFactory: (...injected: never[]) => AlthingModuleOptions | Promise<AlthingModuleOptions>
}

/** Queues, caches and workflows by name, each with the options of its `open`. */
export interface AlthingFeatures {
  readonly queues?: Readonly<Record<string, QueueOptions<unknown>>>
  readonly caches?: Readonly<Record<string, CacheOptions<unknown>>>
  readonly workflows?: Readonly<Record<string, WorkflowOptions>>
}

type Provider = NestModule['providers'][number]

/** Puts the middleware before all routes, lets every provider inject `Althing`, and runs the methods that have `@Process`, `@Cron` or `@WorkflowMethod`. */
// oxlint-disable-next-line no-extraneous-class -- the form that NestJS knows
export class AlthingModule {
  /** Registers an open Althing instance, which you must close yourself. Throws `invalid-argument` for a bad option. */
  static forRoot(options: AlthingModuleOptions): NestModule {
    const guard = NestRoot.guardOf(options)
    return rootModule(provider(rootToken, [], () => new NestRoot(options, guard, false)))
  }

  /** Like {@link forRoot}, with options from other providers. The module closes Althing with the app. */
  static forRootAsync(options: AlthingModuleAsyncOptions): NestModule {
    assertKnownOptions(options, ['imports', 'inject', 'useFactory'])
    const { imports = [], inject = [], useFactory } = options
    if (typeof useFactory !== 'function') throw invalidArgument('useFactory', useFactory, 'a function')
    const root = provider(rootToken, inject, async (...given) => {
      const made = await useFactory(...given)
      return new NestRoot(made, NestRoot.guardOf(made), true)
    })
    return { ...rootModule(root), imports: [...imports] as never[] }
  }

  /** Opens queues, caches and workflows for the whole app. Name each once. Throws `invalid-argument`. */
  static forFeature(features: AlthingFeatures): NestModule {
    assertKnownOptions(features, ['queues', 'caches', 'workflows'])
    const providers = [
      ...entriesOf('queues', features.queues).map(([name, options]) =>
        feature(queueToken(name), (althing) => althing.queues.open(name, options)),
      ),
      ...entriesOf('caches', features.caches).map(([name, options]) =>
        feature(cacheToken(name), (althing) => althing.caches.open(name, options)),
      ),
      ...entriesOf('workflows', features.workflows).flatMap(([name, options]) => [
        feature(workflowToken(name), (althing) => althing.workflows.open(name, undefined, options)),
        provider(workflowOptionsToken(name), [], () => options),
      ]),
    ]
    return { module: AlthingModule, global: true, providers, exports: providers as never[] }
  }
}

function rootModule(root: Provider): NestModule {
  const lifecycle = (
    made: NestRoot,
    host: HttpAdapterHost,
    modules: ModulesContainer,
    ref: ModuleRef,
    config: ApplicationConfig,
  ) => ({
    onModuleInit: () => findCachedClashes(wrappersOf(modules).map(({ instance }) => instance)),
    ...made.attach(host, new NestWorkers(made.althing, modules, ref), config),
  })
  return {
    module: AlthingModule,
    global: true,
    providers: [
      root,
      provider(Althing, [rootToken], ({ althing }: NestRoot) => althing),
      provider(
        'althing/middleware',
        [rootToken, HttpAdapterHost, ModulesContainer, ModuleRef, ApplicationConfig],
        lifecycle,
      ),
    ],
    exports: [Althing, rootToken as never],
  }
}

function feature(token: string, open: (althing: Althing) => unknown): Provider {
  return provider(token, [rootToken], (root: NestRoot) => {
    root.declare(token)
    return open(root.althing)
  })
}

function provider(
  provide: unknown,
  inject: readonly unknown[],
  useFactory: (...given: never[]) => unknown,
): Provider {
  return { provide: provide as string, inject: [...inject] as never[], useFactory }
}

function entriesOf<T>(field: string, named: Readonly<Record<string, T>> = {}): [string, T][] {
  if (typeof named !== 'object' || named === null || Array.isArray(named))
    throw invalidArgument(field, named, 'options by name, such as `{ mails: {} }`')
  return Object.entries(named)
}

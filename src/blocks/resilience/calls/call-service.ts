import { isDeepStrictEqual } from 'node:util'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { detached } from '../../../core/base/async-context.ts'
import { withDefaults } from '../../../core/base/with-defaults.ts'
import type { HttpAnswer, HttpClient } from '../../../core/contracts/http-client.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { ConfigServiceOptions } from '../../config/config.ts'
import { Discovery, discoveryRequirements } from '../../discovery/discovery.ts'
import {
  assertBalancerOptions,
  type BalancerOptions,
  type ServiceBalancer,
} from '../../discovery/service-balancer.ts'
import { registryName } from '../../discovery/instance-entry.ts'
import type { Requirements } from '../../../core/block/guarantees.ts'
import { Service } from '../../../core/block/service.ts'
import type { PolicyRules } from '../policy-rules.ts'
import type { ResilienceService } from '../resilience-service.ts'
import type { ServiceApi } from './service-api.ts'
import { ServiceClient, type ServiceRequest } from './service-client.ts'

export const callRequirements: Requirements = { recipe: 'calls', needs: discoveryRequirements.needs }

export interface CallServiceOptions extends ConfigServiceOptions {
  readonly http: HttpClient
  /** Has the policies of the calls: `calls.SERVICE`. */
  readonly resilience: ResilienceService
}

export interface ServiceClientOptions {
  /** Over {@link callDefaults}. The configuration `resilience` can change them as those of the policy `calls.SERVICE`. */
  readonly rules?: PolicyRules
  readonly balancer?: BalancerOptions
}

const callDefaults = {
  deadline: '10s',
  timeout: '5s',
  retry: {},
  breaker: {},
} as const satisfies PolicyRules

/** Calls between services: finds an instance, balances, and keeps to the service's policy. */
export class CallService extends Service {
  readonly #http: HttpClient
  readonly #resilience: ResilienceService
  readonly #discovery: Discovery
  readonly #clients = new Map<string, { readonly client: ServiceClient; readonly given: object }>()

  constructor(options: CallServiceOptions) {
    super('calls', callRequirements, options, [ServiceClient])
    this.#http = options.http
    this.#resilience = options.resilience
    this.#discovery = new Discovery({ ...options, keeper: this.keeper })
    this.held.set(this.#discovery, () => this.#discovery.close())
    this.held.set(this.#http, () => this.#http.close())
  }

  /** The client of a service: always the same one. Throws `invalid-argument`, and `conflict` when it was made with other options. */
  to<Api extends object = ServiceApi>(
    service: string,
    options: ServiceClientOptions = {},
  ): ServiceClient<Api> {
    this.assertOpen()
    assertKnownOptions(options, ['rules', 'balancer'])
    const known = this.#clients.get(service)
    const rules: PolicyRules = withDefaults(callDefaults, options.rules ?? {})
    const balancing: BalancerOptions = withDefaults({}, options.balancer ?? {})
    const given = { rules, balancing }
    if (known !== undefined) {
      const isAsked = Object.values(options).some((option) => option !== undefined)
      if (isAsked && !isDeepStrictEqual(known.given, given))
        throw refusal('conflict', `this program has a client of "${service}" already, with other options`)
      return known.client as unknown as ServiceClient<Api>
    }
    registryName('service', service)
    assertBalancerOptions(balancing)
    const policy = this.#resilience.policy(`calls.${service}`, rules)
    let balancer: Promise<ServiceBalancer> | undefined
    const client = new ServiceClient<ServiceApi>(service, {
      world: this.world,
      http: this.#http,
      policy,
      balancer: () => {
        balancer ??= detached(() => this.#discovery.balancer(service, balancing)).catch((error: unknown) => {
          balancer = undefined
          throw error
        })
        return balancer
      },
    })
    this.#clients.set(service, { client, given })
    return client as unknown as ServiceClient<Api>
  }

  /** One request to a service, with the rules of its client. */
  call(service: string, request: ServiceRequest): Promise<HttpAnswer> {
    return this.to(service).send(request)
  }
}

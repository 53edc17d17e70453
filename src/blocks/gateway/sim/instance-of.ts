import type { ServiceInstance } from '../../discovery/discovery-types.ts'

/** Builds a healthy service instance for simulations and tests. */
export function instanceOf(id: string, changes: Partial<ServiceInstance> = {}): ServiceInstance {
  return {
    service: 'agora',
    id,
    address: `${id}:80`,
    zone: '',
    version: '',
    weight: 100,
    metadata: {},
    state: 'up',
    health: { state: 'healthy', flapping: false, results: [] },
    registrar: 'process',
    registeredAtMs: 0,
    registrationRevision: 1,
    revision: 1,
    ...changes,
  }
}

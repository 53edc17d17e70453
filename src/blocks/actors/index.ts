/** Actors: durable objects that are called by id, each active in one process at a time. Use `althing.actors`. */
export type { Ending } from '../../core/block/owned-work.ts'
export { actorRequirements, ActorService, type ActorServiceOptions } from './actor-service.ts'
export type * from './actor-types.ts'
export type * from './collection-types.ts'
export type * from './effect-types.ts'
export { partitionForActor } from './partition-for-actor.ts'
export type * from './peek-types.ts'

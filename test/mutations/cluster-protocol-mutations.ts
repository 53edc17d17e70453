import type { Mutation } from './mutation.ts'

const test = 'cluster/node/cluster-protocol.test.ts'

/** Of a cluster on another protocol than raft. The first two show that the simulation of the store sees mistakes there, with fewer invariants. */
export const clusterProtocolMutations: readonly Mutation[] = [
  {
    name: 'cluster-on-paxos-log-not-synced',
    file: 'cluster/wal/open-segment.ts',
    find: 'await this.#file.writeDurably(this.#offset, [record])',
    replace: 'await this.#file.write(this.#offset, [record])',
    source: 'Jepsen on NATS 2.12.1: lazy fsync',
    expected: ['damage-is-found', 'state-machine-safety', 'agreed-log'],
    clusterProtocol: 'paxos',
  },
  {
    name: 'cluster-on-zab-damage-cut-as-torn',
    file: 'cluster/wal/segment-scan.ts',
    find: "return corrupt('the record has a checksum mismatch, and is not the last')",
    replace: "return { kind: 'torn' }",
    source: 'NATS issue 7549; Alagappan et al., FAST 2018',
    expected: ['damage-is-found'],
    clusterProtocol: 'zab',
  },
  {
    name: 'cluster-of-two-protocols',
    file: 'cluster/members/admission.ts',
    find: 'if (protocol !== ownProtocol.name) {',
    replace: 'if (false) {',
    source: 'a founder with a wrong flag must be told, and its folder must not be noted',
    test,
  },
  {
    name: 'cluster-ended-by-one-liar',
    file: 'cluster/node/own-membership.ts',
    find: 'if (this.#refusers.size > liars) this.#leave(error)',
    replace: 'this.#leave(error)',
    source: 'where f members may lie, only f + 1 are believed',
    test,
  },
]

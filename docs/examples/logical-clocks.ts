import {
  compareLamport,
  Departures,
  formatHybrid,
  HybridClock,
  LamportClock,
  VectorClock,
} from 'althing/protocols/clocks'

// Lamport: one total order for all nodes.
const alice = new LamportClock('alice')
const bob = new LamportClock('bob')
const sent = alice.send()
const received = bob.receive(sent)
console.log(compareLamport(sent, received))

// Vector: two writes that did not know of each other are a conflict.
const base = VectorClock.zero.tick('alice')
const hers = base.tick('alice')
const his = base.tick('bob')
console.log(hers.compare(his), base.compare(his), hers.merge(his).compare(his))

// Bob has left for good, after one event. Pruning drops his entry and changes no comparison.
const departures = new Departures([{ node: 'bob', finalCount: 1 }])
console.log(hers.prune(departures).compare(his.prune(departures)), his.prune(departures).size)

// Hybrid: about the real time, in an order that no wall clock can break.
const clock = new HybridClock({ maxSkewMs: 500 })
const first = clock.now(1_700_000_000_000)
const second = clock.now(1_699_990_000_000) // the wall clock went back by almost three hours
console.log(formatHybrid(first) < formatHybrid(second), clock.skew().aheadMs)

import type { SeededRandom } from 'althing/testing/world'
import type { Backend } from '../../hosts/backend.ts'
import type { PrivateNetwork } from '../../hosts/private-network.ts'
import { pause } from '../../processes/support/eventually.ts'

/** Injects one fault, and resolves with its kind and its hosts. */
export async function injectFault(
  network: PrivateNetwork,
  cluster: Backend,
  random: SeededRandom,
): Promise<{ readonly kind: string; readonly hosts: readonly string[] }> {
  const draw = (names: readonly string[], count: number): [string, ...string[]] => {
    const left = [...names]
    return Array.from({ length: count }, () => left.splice(random.integer(0, left.length - 1), 1)).flat() as [
      string,
    ]
  }
  const { names } = network
  const [one, two, half] = [draw(names, 1), draw(names, 2), draw(names, names.length / 2)]
  const [[node], majority] = [draw(cluster.hosts, 1), draw(cluster.hosts, 3)]
  const move = async (): Promise<void> => {
    await network.powerOff(node)
    await pause(random.integer(0, 5_000))
    await network.replace(node)
    await cluster.start(network, node)
  }
  const faults: [kind: string, hosts: string[], inject: () => unknown][] = [
    ['isolate', one, () => network.cut(one)],
    ['partition', half, () => network.cut(half)],
    ['lose quorum', majority, () => majority.map((name) => network.cut([name]))],
    ['cut pair', two, () => network.cut(two.slice(0, 1), two.slice(1))],
    ['drop inbound', two, () => network.drop(names, two)],
    ['drop outbound', two, () => network.drop(two, names)],
    ['forget', half, () => half.map((name) => network.forget(name))],
    ['throttle', two, () => two.map((name) => network.throttle(name, random.integer(32, 512)))],
    ['move', [node], move],
  ]
  const [kind, hosts, inject] = faults[random.integer(0, faults.length - 1)] as (typeof faults)[number]
  await inject()
  return { kind, hosts }
}

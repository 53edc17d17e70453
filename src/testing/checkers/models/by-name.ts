import type { AnySequentialModel } from '../sequential-model.ts'
import type { CellOptions } from './cell.ts'
import { counterModel } from './counter.ts'
import { kvModel } from './kv.ts'
import { lockModel } from './lock.ts'
import { mutexModel } from './mutex.ts'
import { queueModel } from './queue.ts'
import { casRegisterModel, registerModel } from './register.ts'
import { setModel } from './set.ts'
import { transactionsModel } from './transactions.ts'
import { versionedKvModel } from './versioned-kv.ts'

function cellModels(options: CellOptions): AnySequentialModel[] {
  return [
    registerModel(options.initial, options),
    casRegisterModel(options.initial, options),
    kvModel(options),
  ]
}

const otherModels: readonly AnySequentialModel[] = [
  versionedKvModel(),
  lockModel(),
  mutexModel(),
  counterModel(),
  setModel(),
  queueModel(),
  transactionsModel(),
]

/** Names of the models that take {@link CellOptions}. */
export const cellModelNames: readonly string[] = cellModels({}).map(({ name }) => name)

/** Names of the models that come with Althing. */
export const modelNames: readonly string[] = [...cellModelNames, ...otherModels.map(({ name }) => name)]

/** Returns a built-in model by name, or `undefined`. `options` apply to the register and `kv` models. */
export function modelByName(name: string, options: CellOptions = {}): AnySequentialModel | undefined {
  return [...cellModels(options), ...otherModels].find((model) => model.name === name)
}

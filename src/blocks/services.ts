import { type Declared, declared } from './declared.ts'

type Services = Declared<'services'>

/** Every service, by its name on the object that `open()` returns. */
export const blocks: Services = declared('services')

export type BlockName = keyof Services

export type Blocks = { readonly [Name in keyof Services]: ReturnType<Services[Name]['create']> }

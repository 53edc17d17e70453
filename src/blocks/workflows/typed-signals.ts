import type { Saga } from './saga.ts'
import type { SagaHandle, SignalOptions } from './saga-handle.ts'
import type { SignalOutcome } from './signals.ts'

/** A {@link Saga} with typed signals. `Signals` maps each signal's name to its payload. */
export interface TypedSaga<Signals> extends Omit<Saga, 'waitFor'> {
  /** Waits for a signal, and returns its payload. See {@link Saga.waitFor}. */
  waitFor<Name extends keyof Signals & string>(
    name: Name,
    options?: Parameters<Saga['waitFor']>[1],
  ): Promise<Signals[Name]>
}

/** A {@link SagaHandle} with typed signals. Payloads are not validated at run time. */
export interface TypedSagaHandle<Input, Result, Signals>
  extends Omit<SagaHandle<Input, Result>, 'signal' | 'sendSignal' | 'signalWithStart'> {
  /** Sends a signal to a running saga. See {@link SagaHandle.signal}. */
  signal<Name extends keyof Signals & string>(
    id: string,
    name: Name,
    ...rest: undefined extends Signals[Name]
      ? [value?: Signals[Name], options?: SignalOptions]
      : [value: Signals[Name], options?: SignalOptions]
  ): Promise<boolean>
  /** Sends a signal, and returns its outcome. See {@link SagaHandle.sendSignal}. */
  sendSignal<Name extends keyof Signals & string>(
    id: string,
    name: Name,
    ...rest: undefined extends Signals[Name]
      ? [value?: Signals[Name], options?: SignalOptions]
      : [value: Signals[Name], options?: SignalOptions]
  ): Promise<SignalOutcome>
  /** Sends a signal, and starts the saga if needed. See {@link SagaHandle.signalWithStart}. */
  signalWithStart<Name extends keyof Signals & string>(
    id: string,
    name: Name,
    value: Signals[Name],
    options?: Parameters<SagaHandle<Input>['signalWithStart']>[3],
  ): ReturnType<SagaHandle['signalWithStart']>
}

// The calls with which the doctor repairs a key store.
import { operation } from '../../aws/operation.js'
import { services } from '../../aws/services.js'

/**
 * operationsOf returns what a button can do for a step. There is nothing if one of its calls is not for an API of AWS, or if an earlier step must
 * first create what a variable stands for. A step that takes a key store out of service gets no button, because closing the tab would leave it
 * disconnected. A connection after other calls is left to the next diagnosis, which waits until the key store is ready for it.
 *
 * @param {AWS.Step} step
 */
export function operationsOf({ Calls = [], Interrupts }) {
  const needsTerminal = Calls.some(({ Service, Input }) =>
    !(Service in services) || Service === 'keyward' || Object.values(Input).some(value => String(value).startsWith('$')))
  if (Interrupts || needsTerminal) return []

  return Calls
    .filter(({ Operation }, n) => n === 0 || Operation !== 'ConnectCustomKeyStore')
    .map(({ Service, Operation, Input }) => operation(/** @type {any} */ (Service), /** @type {never} */ (Operation), /** @type {never} */ (Input)))
}

/** isProcedure reports whether a step's command is `keyward key-store`. @param {AWS.Step} step */
export const isProcedure = ({ Command = '' }) => / key-store [a-z-]+ cks-/.test(Command)

/** restoresMaterial reports whether a step restores the material of KMS keys, and not the keys of a fork. @param {AWS.Step} step */
export const restoresMaterial = ({ Calls = [] }) => Calls.length === 1 && Calls[0].Operation === 'RestoreKeys' && !Calls[0].Input.BackupId

/** needsOnlyPassword reports whether the current kmsuser password would repair a key store. @param {AWS.Diagnosis} store */
export function needsOnlyPassword({ ConnectionState, Findings }) {
  const faults = Findings.filter(({ Id, Link, Severity }) =>
    Id !== 'disconnected' && (Severity === 'broken' || Link === 'kmsuser'))
  const outOfService = ['FAILED', 'DISCONNECTED'].includes(ConnectionState)
  return outOfService && faults.length === 1 && faults[0].Id === 'invalid-credentials'
}

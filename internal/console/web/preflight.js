// Checks before a form changes anything. Each one throws to prevent the change.
import { address } from './address.js'
import { Refusal } from './aws/client.js'
import { operation } from './aws/operation.js'
import { callAll } from './aws/pages.js'
import { equal } from './aws/values.js'
import { refresh } from './live.js'
import { needs } from './problem.js'
import * as session from './session.js'

/** The limit of RehearseIamCalls. Further steps are not checked. */
const maxSteps = 200

/** @param {any} operation */
const call = operation => session.call(operation, address.region)

/**
 * rehearse lets the server perform IAM operations and discard their changes. It returns what the access
 * key that one of them creates could do with KMS keys.
 *
 * @param {AWS.AnyOperation[]} operations @param {string[]} [KeyIds]
 */
export async function rehearse(operations, KeyIds) {
  const Calls = operations.slice(0, maxSteps).map(({ name, input }) => ({ Operation: name, Input: JSON.stringify(input) }))
  const { Keys } = await session.call(operation('keyward', 'RehearseIamCalls', { Calls, KeyIds }), address.region)
  return Keys
}

/** checkSteps finds the failures that would stop a change halfway. @param {AWS.AnyOperation[]} operations */
export async function checkSteps(operations) {
  if (operations.length < 2) return

  const ofIam = operations.filter(({ service }) => service === 'iam')
  if (ofIam.length > 1) await rehearse(ofIam)

  const onKeys = operations.filter(({ service, input }) => service === 'kms' && 'KeyId' in input).slice(0, maxSteps)
  const byKey = Map.groupBy(onKeys, ({ input }) => /** @type {{ KeyId: string }} */ (input).KeyId)

  await Promise.all([...byKey].map(async ([KeyId, steps]) => {
    const { Denied } = await session.call(operation('keyward', 'GetCallerPermissions', { KeyId }), address.region)
    const action = steps.map(({ name }) => `kms:${name}`).find(action => Denied.includes(action))
    if (action) throw new Error(`You cannot change the key ${KeyId}. ${needs(action)}`)
  }))
}

/**
 * checkNothingDropped throws if an earlier attempt has attached a policy that the form no longer shows.
 *
 * @param {AWS.AnyOperation[]} completed @param {AWS.AnyOperation[]} operations
 */
export function checkNothingDropped(completed, operations) {
  const dropped = completed.find(step => /^Attach\w+Policy$/.test(step.name) && !operations.some(one => equal(one, step)))
  if (!dropped) return

  const { PolicyArn } = /** @type {{ PolicyArn: string }} */ (dropped.input)
  throw new Error(`${PolicyArn} is already attached. Restore your earlier choices to continue, or cancel and detach it.`)
}

/**
 * hasSucceeded reports whether an operation whose response was lost has created its IAM resource.
 * Repeating it would fail, because the name is taken.
 *
 * @param {AWS.AnyOperation} operation
 */
export const hasSucceeded = async operation => operation.service === 'iam' && /^Create(User|Role|Group|Policy)$/.test(operation.name) &&
  rehearse([operation]).then(() => false, error => {
    if (error instanceof Refusal && error.code === 'EntityAlreadyExists') return true
    throw error
  })

/**
 * checkCurrent reads again what a form is about to replace, because pages follow changes with a delay.
 * If somebody has changed it, the page shows the change before the reader can try again.
 *
 * @template {AWS.Service} S @template {AWS.Name<S>} N
 * @param {AWS.Operation<S, N>} read the operation with which the page reads it
 * @param {(output: AWS.Output<S, N>) => boolean} isShown reports whether the form shows this state
 */
export async function checkCurrent(read, isShown) {
  if (isShown(await callAll(call, /** @type {any} */ (read)))) return

  await refresh(/** @type {any} */ (read))
  throw new Error('Someone changed this while the form was open. Review the change, and then try again.')
}

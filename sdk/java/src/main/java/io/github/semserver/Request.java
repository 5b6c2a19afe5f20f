package io.github.semserver;

import java.util.List;

/**
 * What a {@link DistributedSemaphore} asks for.
 *
 * @param capacity null if the request names none
 * @param arguments the options of SEM.ACQUIRE that are the same for every attempt
 */
record Request(String name, Integer capacity, boolean hasGroup, List<Object> arguments, FailOpen.Policy failOpen) {}

package io.github.semserver;

import java.util.List;

/**
 * What a {@link DistributedSemaphore} asks for.
 *
 * @param arguments the options of SEM.ACQUIRE that are the same for every attempt
 */
record Request(String name, List<Object> arguments, FailOpen.Policy failOpen) {}

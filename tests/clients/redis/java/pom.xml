<?xml version="1.0" encoding="UTF-8"?>
<!-- Builds one client, which -Dclient=NAME selects: its folder and shared/, with the dependencies of its profile. -->
<project xmlns="http://maven.apache.org/POM/4.0.0"
         xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <groupId>com.github.semserver</groupId>
  <artifactId>clients</artifactId>
  <version>1</version>

  <properties>
    <maven.compiler.release>17</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <cache>${project.basedir}/../../../../.cache/clients/java/${client}</cache>
  </properties>

  <dependencies>
    <dependency> <!-- The clients log through slf4j: silence, and no warning about it. -->
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-nop</artifactId>
      <version>1.7.36</version>
    </dependency>
  </dependencies>

  <profiles>
    <profile>
      <id>jedis</id>
      <activation>
        <property><name>client</name><value>jedis</value></property>
      </activation>
      <dependencies>
        <dependency>
          <groupId>redis.clients</groupId>
          <artifactId>jedis</artifactId>
          <version>8.0.2</version>
        </dependency>
      </dependencies>
    </profile>
    <profile>
      <id>lettuce</id>
      <activation>
        <property><name>client</name><value>lettuce</value></property>
      </activation>
      <dependencies>
        <dependency>
          <groupId>io.lettuce</groupId>
          <artifactId>lettuce-core</artifactId>
          <version>7.7.0.RELEASE</version>
        </dependency>
      </dependencies>
    </profile>
    <profile>
      <id>redisson</id>
      <activation>
        <property><name>client</name><value>redisson</value></property>
      </activation>
      <dependencies>
        <dependency>
          <groupId>org.redisson</groupId>
          <artifactId>redisson</artifactId>
          <version>4.7.0</version>
        </dependency>
      </dependencies>
    </profile>
  </profiles>

  <build>
    <directory>${cache}</directory>
    <sourceDirectory>${project.basedir}</sourceDirectory>
    <plugins>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>3.14.0</version>
        <configuration>
          <includes>
            <include>shared/*.java</include>
            <include>${client}/*.java</include>
          </includes>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.8.1</version>
        <executions>
          <execution>
            <phase>process-sources</phase>
            <goals><goal>copy-dependencies</goal></goals>
            <configuration><outputDirectory>${cache}/jars</outputDirectory></configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>

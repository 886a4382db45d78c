<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>tidemark</groupId>
  <artifactId>tidemark-parent</artifactId>
  <version>0.1.0</version>
  <packaging>pom</packaging>

  <licenses>
    <license><name>MIT</name></license>
    <license><name>Apache-2.0</name></license>
  </licenses>

  <modules>
    <module>proto</module>
    <module>client</module>
  </modules>

  <properties>
    <maven.compiler.release>25</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <project.build.outputTimestamp>1980-02-01T00:00:00Z</project.build.outputTimestamp>
    <!-- The tests need running nodes: `tasks check` runs them. -->
    <maven.test.skip>true</maven.test.skip>
    <!-- Relative to a module. -->
    <tidemark.repository>${project.basedir}/../../..</tidemark.repository>
    <tidemark.build>${tidemark.repository}/target/clients/java</tidemark.build>

    <!-- The two ends of the range in the README. -->
    <grpc.oldest>1.68.1</grpc.oldest>
    <grpc.newest>1.86.0</grpc.newest>
    <protobuf.oldest>3.25.5</protobuf.oldest>
    <protobuf.newest>4.37.1</protobuf.newest>
    <jackson.oldest>2.18.1</jackson.oldest>
    <jackson.newest>2.23.1</jackson.newest>

    <!-- What an application gets unless it chooses. -->
    <grpc.version>${grpc.newest}</grpc.version>
    <protobuf.version>${protobuf.newest}</protobuf.version>
    <jackson.version>${jackson.newest}</jackson.version>

    <gson.version>2.15.0</gson.version>
    <opentelemetry.version>1.69.1</opentelemetry.version>
    <junit.version>6.1.3</junit.version>
    <hikari.version>7.1.0</hikari.version>
    <postgresql.version>42.7.15</postgresql.version>
    <sqlite.version>3.55.0.0</sqlite.version>
  </properties>

  <build>
    <directory>${tidemark.build}/${project.artifactId}</directory>
    <resources>
      <resource>
        <directory>${project.basedir}/..</directory>
        <includes><include>LICENSE-*</include></includes>
        <targetPath>META-INF</targetPath>
      </resource>
    </resources>
    <pluginManagement>
      <plugins>
        <plugin><artifactId>maven-compiler-plugin</artifactId><version>3.16.0</version></plugin>
        <plugin>
          <artifactId>maven-dependency-plugin</artifactId>
          <version>3.11.0</version>
          <executions>
            <execution>
              <id>class-path</id>
              <phase>package</phase>
              <goals><goal>build-classpath</goal></goals>
              <configuration>
                <outputFile>${project.build.directory}/class-path</outputFile>
              </configuration>
            </execution>
          </executions>
        </plugin>
        <plugin><artifactId>maven-install-plugin</artifactId><version>3.2.0</version></plugin>
        <plugin><artifactId>maven-jar-plugin</artifactId><version>3.5.1</version></plugin>
        <plugin><artifactId>maven-resources-plugin</artifactId><version>3.5.0</version></plugin>
        <plugin>
          <artifactId>maven-surefire-plugin</artifactId>
          <version>3.7.0</version>
          <executions>
            <execution><id>default-test</id><phase>none</phase></execution>
          </executions>
        </plugin>
      </plugins>
    </pluginManagement>
    <plugins>
      <plugin>
        <artifactId>maven-enforcer-plugin</artifactId>
        <version>3.8.0</version>
        <inherited>false</inherited>
        <executions>
          <execution>
            <goals><goal>enforce</goal></goals>
            <configuration>
              <rules>
                <requireJavaVersion><version>${maven.compiler.release}</version></requireJavaVersion>
                <requireMavenVersion><version>3.10</version></requireMavenVersion>
              </rules>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>

  <profiles>
    <!-- Code runs with newer libraries than it was built with, but not with older ones. A POM in a repository has no such
         file beside it, so this profile is active only in a build. -->
    <profile>
      <id>oldest</id>
      <activation><file><exists>${basedir}/pom.xml</exists></file></activation>
      <properties>
        <grpc.version>${grpc.oldest}</grpc.version>
        <protobuf.version>${protobuf.oldest}</protobuf.version>
        <jackson.version>${jackson.oldest}</jackson.version>
      </properties>
    </profile>
    <!-- For `tasks build-spring`. -->
    <profile>
      <id>spring</id>
      <modules>
        <module>spring</module>
        <module>spring/boot-4</module>
      </modules>
    </profile>
    <!-- For `tasks build`: adds the linters, the tests and the programs. -->
    <profile>
      <id>development</id>
      <modules>
        <module>examples</module>
        <module>conformance</module>
      </modules>
      <properties>
        <maven.test.skip>false</maven.test.skip>
      </properties>
      <build>
        <pluginManagement>
          <plugins>
            <plugin>
              <artifactId>maven-compiler-plugin</artifactId>
              <configuration>
                <compilerArgs>
                  <arg>-Xlint:all,-processing</arg>
                  <arg>-Werror</arg>
                  <arg>-XDcompilePolicy=simple</arg>
                  <arg>--should-stop=ifError=FLOW</arg>
                  <arg>-Xplugin:ErrorProne</arg>
                </compilerArgs>
                <annotationProcessorPaths>
                  <path>
                    <groupId>com.google.errorprone</groupId>
                    <artifactId>error_prone_core</artifactId>
                    <version>2.54.0</version>
                  </path>
                </annotationProcessorPaths>
              </configuration>
            </plugin>
          </plugins>
        </pluginManagement>
      </build>
    </profile>
  </profiles>
</project>
